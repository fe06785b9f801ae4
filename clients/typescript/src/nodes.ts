/** Sends a request to one node after another, until one answers or the deadline passes. */

import { CursorExpiredError, RefusedError, TokenRefusedError, UnavailableError } from "./errors.js";
import { overSocket, type Reply, SOCKET } from "./socket.js";
import type { ClientOptions } from "./types.js";

export type Json = Record<string, unknown>;

/** The body of a POST, or the parameters of a GET. */
type Input = { body: object } | { query: Record<string, string> };

export interface Call<T> {
  path: string;
  /** Returns the input for the next node, and the time that the node gets. */
  attempt: () => Input & { ms: number };
  /** Returns `undefined` for an invalid reply. */
  parse: (reply: Json) => T | undefined;
  /** On the clock of `performance.now`. */
  deadline: number;
  signal?: AbortSignal;
}

/** The second round covers a pooled connection that the node had closed. */
const ROUNDS = 2;

export class Nodes {
  readonly timeoutMs: number;
  readonly shareMs: number;
  readonly #endpoints: string[];
  readonly #apiKey: string;
  readonly #failbackMs: number;
  #current = 0;
  #failbackAt = 0;

  constructor({ endpoints, apiKey, timeoutMs = 5000, failbackMs = 30_000 }: ClientOptions) {
    const listed = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
    if (listed.length === 0) throw new TypeError("give at least one endpoint");
    // `fetch` would quote an invalid header value in its error.
    if (typeof apiKey !== "string" || !/^[!-~]+$/.test(apiKey.trim())) {
      throw new TypeError("the API key is empty or has an invalid character");
    }
    if (!(timeoutMs > 0)) throw new TypeError("the timeout must be positive");
    this.#endpoints = listed.map(endpoint);
    this.#apiKey = apiKey.trim();
    this.#failbackMs = failbackMs;
    this.timeoutMs = timeoutMs;
    this.shareMs = timeoutMs / listed.length;
  }

  async ask<T>({ path, attempt, parse, deadline, signal }: Call<T>): Promise<T> {
    let hasExpired = false;
    const failures = new Map<string, string>();
    const first = this.#first();
    const order = [...this.#endpoints.slice(first), ...this.#endpoints.slice(0, first)];
    for (const node of Array<string[]>(ROUNDS).fill(order).flat()) {
      const left = deadline - performance.now();
      if (left <= 0) break;
      const { ms, ...input } = attempt();
      try {
        const response = await this.#send(node, path, input, Math.min(ms, left), signal);
        const answer = this.#read(response, parse);
        const index = this.#endpoints.indexOf(node);
        // A late answer of a later node must not undo a failback.
        if (index !== first || index === 0) this.#current = index;
        return answer;
      } catch (error) {
        // Another node may have kept more changes.
        const isExpired = error instanceof CursorExpiredError;
        if (!isExpired && !(error instanceof UnavailableError)) throw error;
        hasExpired ||= isExpired;
        if (isExpired || !failures.has(node)) failures.set(node, error.message);
      }
    }
    const causes = [...failures].map(([node, cause]) => `${node}: ${cause}`).join("; ");
    if (hasExpired) throw new CursorExpiredError(`the cursor has expired: ${causes}`);
    throw new UnavailableError(`no Writ node answered: ${causes || "the deadline passed"}`);
  }

  #read<T>({ status, text }: Reply, parse: Call<T>["parse"]): T {
    const reply = parseObject(text);
    const answer = status === 200 ? parse(reply) : undefined;
    if (answer !== undefined) return answer;
    const error = isObject(reply.error) ? reply.error : {};
    if (typeof error.code !== "string" || typeof error.message !== "string") {
      throw new UnavailableError(`status ${status} without a valid reply`);
    }
    const [code, message] = [this.#redact(error.code), this.#redact(error.message)];
    if (status === 400 && message.startsWith("`consistency_token`")) {
      throw new TokenRefusedError(status, code, message);
    }
    if (status === 410 && code === "CursorExpired") throw new CursorExpiredError(message);
    if (status >= 400 && status < 500) throw new RefusedError(status, code, message);
    throw new UnavailableError(`${status} ${code}: ${message}`);
  }

  async #send(
    node: string,
    path: string,
    input: Input,
    ms: number,
    signal?: AbortSignal,
  ): Promise<Reply> {
    signal?.throwIfAborted();
    const body = "body" in input ? JSON.stringify(input.body) : undefined;
    const query = "query" in input ? `?${new URLSearchParams(input.query).toString()}` : "";
    const abort = new AbortController();
    const stop = () => {
      abort.abort();
    };
    const timer = setTimeout(stop, ms);
    signal?.addEventListener("abort", stop);
    try {
      const outgoing = {
        method: body === undefined ? "GET" : "POST",
        headers: { authorization: `Bearer ${this.#apiKey}`, "content-type": "application/json" },
        body,
        signal: abort.signal,
      };
      if (node.startsWith(SOCKET)) return await overSocket(node, path + query, outgoing);
      // The target of a redirect must not see the API key or a client's credential.
      const response = await fetch(node + path + query, { ...outgoing, redirect: "manual" });
      return { status: response.status, text: await response.text() };
    } catch (error) {
      signal?.throwIfAborted();
      throw new UnavailableError(abort.signal.aborted ? "timed out" : this.#redact(cause(error)));
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", stop);
    }
  }

  #redact(text: string): string {
    return text.replaceAll(this.#apiKey, "[API key]");
  }

  /** Returns the node that answered last. One call per period starts at the first node. */
  #first(): number {
    if (performance.now() < this.#failbackAt) return this.#current;
    this.#failbackAt = performance.now() + this.#failbackMs;
    return 0;
  }
}

export function isObject(value: unknown): value is Json {
  return typeof value === "object" && value !== null;
}

function parseObject(text: string): Json {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : {};
  } catch {
    return {};
  }
}

/** Returns the innermost message. The outermost one is always "fetch failed". */
function cause(error: unknown): string {
  if (error instanceof AggregateError) return cause(error.errors[0]);
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : cause(error.cause);
}

function endpoint(text: string): string {
  if (text.trim().startsWith(`${SOCKET}/`)) return text.trim();
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
    throw new TypeError(
      "an endpoint must be an http or https URL without a user or a query, or unix:/PATH",
    );
  }
  return (url.origin + url.pathname).replace(/\/+$/, "");
}
