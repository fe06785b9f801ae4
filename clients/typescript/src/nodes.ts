/** Sends a request to one node after another, until one answers or the deadline passes. */

import { CursorExpiredError, RefusedError, TokenRefusedError, UnavailableError } from "./errors.js";
import { signedHeaders } from "./signing.js";
import { overSocket, type Reply, SOCKET } from "./socket.js";
import type { AccessKey, ClientOptions } from "./types.js";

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
  /** A call with these also passes over the nodes that do not serve it. */
  operationHeaders?: Record<string, string>;
}

/** The second round covers a pooled connection that the node had closed. */
const ROUNDS = 2;
/** With these codes, a read replica, a Unix socket or an earlier release refuses an operation. */
const ELSEWHERE = ["NotAWriter", "NotFound"];

export class Nodes {
  readonly timeoutMs: number;
  readonly shareMs: number;
  readonly #endpoints: string[];
  readonly #key: string | AccessKey;
  readonly #failbackMs: number;
  #current = 0;
  #failbackAt = 0;

  constructor({ endpoints, apiKey, timeoutMs = 5000, failbackMs = 30_000 }: ClientOptions) {
    const listed = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
    if (listed.length === 0) throw new TypeError("give at least one endpoint");
    if (!(timeoutMs > 0)) throw new TypeError("the timeout must be positive");
    this.#endpoints = listed.map(endpoint);
    this.#key = checkedKey(apiKey);
    this.#failbackMs = failbackMs;
    this.timeoutMs = timeoutMs;
    this.shareMs = timeoutMs / listed.length;
  }

  async ask<T>(call: Call<T>): Promise<T> {
    const { attempt, parse, deadline, operationHeaders } = call;
    const passed = new Map<string, RefusedError>();
    let hasExpired = false;
    const failures = new Map<string, string>();
    const first = this.#first();
    const order = [...this.#endpoints.slice(first), ...this.#endpoints.slice(0, first)];
    for (const node of Array<string[]>(ROUNDS).fill(order).flat()) {
      const left = deadline - performance.now();
      if (left <= 0) break;
      if (passed.has(node)) continue;
      const { ms, ...input } = attempt();
      try {
        const response = await this.#send(node, call, input, Math.min(ms, left));
        const answer = this.#read(response, parse);
        const index = this.#endpoints.indexOf(node);
        // A late answer of a later node must not undo a failback, and an operation must not take
        // checks away from a read replica.
        if (passed.size === 0 && (index !== first || index === 0)) this.#current = index;
        return answer;
      } catch (error) {
        if (operationHeaders && error instanceof RefusedError && ELSEWHERE.includes(error.code)) {
          passed.set(node, error);
          failures.set(node, error.message);
          continue;
        }
        // Another node may have kept more changes.
        const isExpired = error instanceof CursorExpiredError;
        if (!isExpired && !(error instanceof UnavailableError)) throw error;
        hasExpired ||= isExpired;
        if (isExpired || !failures.has(node)) failures.set(node, error.message);
      }
    }
    const [refusal] = passed.values();
    if (refusal && order.every((node) => passed.has(node))) throw refusal;
    const causes = [...failures].map(([node, cause]) => `${node}: ${cause}`).join("; ");
    if (hasExpired) throw new CursorExpiredError(`the cursor has expired: ${causes}`);
    throw new UnavailableError(`no Writ node answered: ${causes || "the deadline passed"}`);
  }

  #read<T>({ status, text }: Reply, parse: Call<T>["parse"]): T {
    const reply = parseObject(text);
    const answer = status === 200 && reply ? parse(reply) : undefined;
    if (answer !== undefined) return answer;
    const error = isObject(reply?.error) ? reply.error : {};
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
    { path, signal, operationHeaders }: Call<unknown>,
    input: Input,
    ms: number,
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
      const method = body === undefined ? "GET" : "POST";
      const url = new URL((node.startsWith(SOCKET) ? "http://localhost" : node) + path + query);
      const proof =
        typeof this.#key === "string"
          ? { authorization: `Bearer ${this.#key}` }
          : signedHeaders(this.#key, method, url, body ?? "");
      const outgoing = {
        method,
        headers: { ...operationHeaders, ...proof, "content-type": "application/json" },
        body,
        signal: abort.signal,
      };
      if (node.startsWith(SOCKET)) return await overSocket(node, path + query, outgoing);
      // The target of a redirect must not see the API key or a client's credential.
      const response = await fetch(url, { ...outgoing, redirect: "manual" });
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
    if (typeof this.#key === "string") return text.replaceAll(this.#key, "[API key]");
    const { sessionToken } = this.#key;
    return sessionToken ? text.replaceAll(sessionToken, "[session token]") : text;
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

/** Returns true for a valid header value. `fetch` would quote an invalid one in its error. */
export function isPlain(text: unknown): boolean {
  return typeof text === "string" && /^[!-~]+$/.test(text);
}

function checkedKey(key: string | AccessKey): string | AccessKey {
  if (typeof key === "string" && isPlain(key.trim())) return key.trim();
  // A program without types may pass an unset variable.
  const isKey = [key].every(isObject);
  if (typeof key === "string" || !isKey) {
    throw new TypeError("the API key is empty or has an invalid character");
  }
  const { accessKeyId, secretAccessKey, sessionToken, region } = key;
  if ([accessKeyId, secretAccessKey, sessionToken ?? "-", region ?? "-"].every(isPlain)) {
    return { accessKeyId, secretAccessKey, sessionToken, region };
  }
  throw new TypeError("a part of the access key is empty or has an invalid character");
}

function parseObject(text: string): Json | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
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
