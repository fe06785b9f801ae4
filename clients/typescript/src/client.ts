/** The calls of the API. Every object is truthy, so no method resolves to an object for a deny. */

import { setTimeout as sleep } from "node:timers/promises";

import { withClaims } from "./claims.js";
import { DeniedError, RefusedError, UnavailableError } from "./errors.js";
import { encoded } from "./facts.js";
import { isObject, isPlain, type Json, Nodes } from "./nodes.js";
import { Tokens } from "./tokens.js";
import type {
  Allow,
  Authentication,
  CallOptions,
  ChangeBatch,
  ChangesRequest,
  Check,
  ClientOptions,
  Consistency,
  Credential,
  Deny,
  Freshness,
  Keys,
  Plan,
  PlanRequest,
  Question,
  Subject,
  WaitOutcome,
  WaitRequest,
  WatchOptions,
} from "./types.js";

/** A node that is behind gets this part of its time to catch up, and the rest to report its lag. */
const WAIT_PART = 0.8;
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 5000;
const WARNINGS_MAX = 1024;

type Asked = Keys & { action?: string; service?: string };

/** Create one client and share it. A method rejects with a `WritError` if Writ gives no answer. */
export class Client {
  readonly #nodes: Nodes;
  readonly #tokens = new Tokens();
  readonly #warnings = new Set<string>();
  readonly #onWarning: (message: string) => void;

  constructor(options: ClientOptions) {
    this.#nodes = new Nodes(options);
    this.#onWarning = options.onWarning ?? console.warn;
  }

  /** Decides one check. A deny is `null`. */
  async check(check: Check & Consistency): Promise<Allow | null> {
    return allowOrNull(await this.#decide("/v1/check", check));
  }

  /** Verifies a client's `request` or `bearer_token`, and decides for it. A deny is `null`. */
  async authorize(check: Check & Credential & Consistency): Promise<Allow | null> {
    return allowOrNull(await this.#decide("/v1/authorize", check));
  }

  /** Decides one check for any subject. A deny rejects with a `DeniedError`, with the details. */
  async require(check: Check & Consistency): Promise<Allow> {
    const path = check.principal === undefined ? "/v1/authorize" : "/v1/check";
    const decision = await this.#decide(path, check);
    if (!decision.allowed) throw new DeniedError(decision);
    return decision;
  }

  /**
   * Allows any valid subject of your account, unless a policy denies it every action. Otherwise it
   * rejects with a `DeniedError`.
   */
  async authenticate(request: Authentication & Consistency): Promise<Allow> {
    const decision = await this.#decide("/v1/authenticate", request);
    if (!decision.allowed) throw new DeniedError(decision);
    return decision;
  }

  /** Decides up to 1,000 checks, in order. A deny is `null`. */
  async batch(checks: readonly Check[], options: Consistency = {}): Promise<(Allow | null)[]> {
    return this.#batch({}, checks, options);
  }

  /** As `batch`, for one subject, which the request carries only once. */
  async batchFor(
    subject: Subject,
    checks: readonly Question[],
    options: Consistency = {},
  ): Promise<(Allow | null)[]> {
    return this.#batch(subject, checks, options);
  }

  /** Returns a filter for the rows that a check would allow. */
  async plan(request: PlanRequest & Consistency): Promise<Plan> {
    const isPlan = (reply: Json) => typeof reply.kind === "string" && isObject(reply.tree);
    const body = encoded(request);
    const plan = await this.#read<Plan>("/v1/plan", request, (it) => ({ ...body, ...it }), isPlan);
    this.#warnOfLacked(body, plan);
    return plan;
  }

  /** Waits for the token's writes to propagate. Test `propagated`. */
  async wait({ timeout_ms = 10_000, ...request }: WaitRequest): Promise<WaitOutcome> {
    if (!request.consistency_token) throw new TypeError("a wait needs a consistency token");
    const { shareMs, timeoutMs } = this.#nodes;
    const end = performance.now() + timeout_ms;
    return this.#nodes.ask({
      path: "/v1/wait",
      attempt: () => {
        const left = Math.max(end - performance.now(), Math.min(timeout_ms, shareMs / 2), 0);
        return { body: { ...request, timeout_ms: milliseconds(left) }, ms: left + shareMs };
      },
      parse: (reply) =>
        typeof reply.propagated === "boolean" ? (reply as Json & WaitOutcome) : undefined,
      deadline: end + timeoutMs,
    });
  }

  /** Calls an operation, such as `CreateGrant`. A failover may repeat a change. */
  async call(
    name: string,
    fields: object = {},
    { consistency_token: token, timeoutMs = this.#nodes.timeoutMs }: CallOptions = {},
  ): Promise<Record<string, unknown>> {
    if (!/^[A-Z][A-Za-z]*$/.test(name)) {
      throw new TypeError("an operation's name is a word such as ListGrants");
    }
    if (token && !isPlain(token)) {
      throw new TypeError("the consistency token has an invalid character");
    }
    const ms = (timeoutMs * this.#nodes.shareMs) / this.#nodes.timeoutMs;
    return this.#nodes.ask({
      path: `/v1/${name}`,
      attempt: () => ({ body: fields, ms }),
      parse: (reply) => reply,
      deadline: performance.now() + timeoutMs,
      operationHeaders: token ? { "x-writ-consistency-token": token } : {},
    });
  }

  /** Returns the change feed's cursor for the current state. */
  async cursor(): Promise<string> {
    return (await this.#changes({})).cursor;
  }

  /** Returns one batch of changes. Later checks and plans of this client see them. */
  async changes(request: ChangesRequest): Promise<ChangeBatch> {
    // Otherwise a lost cursor would skip changes without an error.
    if (typeof request.after !== "string") throw new TypeError("`after` must be a cursor");
    return this.#changes(request);
  }

  /** Yields each batch that has events or a new cursor, and tries again after an outage. */
  async *watch(options: WatchOptions = {}): AsyncGenerator<ChangeBatch, void> {
    const { signal, onError = console.warn } = options;
    let [after, pauseMs] = [options.after, PAUSE_MS_MIN];
    for (;;) {
      let batch: ChangeBatch;
      try {
        batch = await this.#changes({ after, signal });
      } catch (error) {
        if (signal?.aborted) return;
        const isThrottled = error instanceof RefusedError && error.status === 429;
        if (!isThrottled && !(error instanceof UnavailableError)) throw error;
        onError(error);
        await sleep(pauseMs, undefined, { signal }).catch(() => undefined);
        pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX);
        continue;
      }
      const isNews = batch.events.length > 0 || batch.cursor !== after;
      [after, pauseMs] = [batch.cursor, PAUSE_MS_MIN];
      if (isNews) yield batch;
    }
  }

  async #changes(request: Partial<ChangesRequest>): Promise<ChangeBatch> {
    const { after, wait_ms = 20_000, limit, signal } = request;
    const { shareMs, timeoutMs } = this.#nodes;
    const end = performance.now() + (after === undefined ? 0 : Math.max(wait_ms, 0));
    const attempt = () => {
      const left = Math.floor(Math.max(end - performance.now(), 0));
      const query: Record<string, string> = {};
      if (after !== undefined) Object.assign(query, { after, wait_ms: String(left) });
      if (limit !== undefined) query.limit = String(limit);
      return { query, ms: left + shareMs };
    };
    const call = { attempt, parse: changeBatch, deadline: end + timeoutMs, signal };
    const batch = await this.#nodes.ask({ path: "/v1/changes", ...call });
    if (after !== undefined) this.#tokens.follow(after, batch);
    return batch;
  }

  async #batch(
    subject: object,
    questions: readonly Question[],
    options: Consistency,
  ): Promise<(Allow | null)[]> {
    const checks = questions.map(encoded);
    // A node ignores the token of an empty batch, so its reply could be older.
    if (checks.length === 0) return [];
    const { results, ...freshness } = await this.#read<Freshness & { results: (Allow | Deny)[] }>(
      "/v1/check/batch",
      options,
      (wait) => ({ ...subject, checks: [{ ...checks[0], ...wait }, ...checks.slice(1)] }),
      ({ results }) =>
        Array.isArray(results) && results.length === checks.length && results.every(isDecision),
    );
    return results.map((result, at) => {
      this.#warnOfLacked(checks[at] ?? {}, result);
      return allowOrNull({ ...result, ...freshness });
    });
  }

  async #decide(path: string, check: (Check | Authentication) & Consistency) {
    const fields = encoded(check);
    // An authentication has no such list, and each key that it omits is unknown.
    const unknown = "service" in check ? undefined : fields.unknown;
    const body = (wait: object) => ({ ...fields, unknown, ...wait });
    const decision = await this.#read<Allow | Deny>(path, check, body, isDecision);
    this.#warnOfLacked(fields, decision);
    return withClaims(decision, check);
  }

  #warnOfLacked(
    { service = "", action = `authentication for ${service}`, unknown = [] }: Asked,
    answer: Allow | Deny | Plan,
  ): void {
    if (answer.undeclared_keys) {
      this.#warnOnce(
        `a policy for ${action} tests keys that the request lacks: ` +
          `${JSON.stringify(answer.undeclared_keys)}. ` +
          "Give each a value, list it in `absent`, or correct the policy.",
      );
    }
    if ("allowed" in answer && !answer.allowed && !answer.error && unknown.length > 0) {
      const keys = JSON.stringify(unknown);
      this.#warnOnce(`${action} was denied while these keys were unknown: ${keys}`);
    }
  }

  #warnOnce(message: string): void {
    if (this.#warnings.has(message) || this.#warnings.size >= WARNINGS_MAX) return;
    this.#warnings.add(message);
    this.#onWarning(message);
  }

  #read<T extends Freshness>(
    path: string,
    { consistency_token: token }: Consistency,
    body: (wait: object) => object,
    isValid: (reply: Json) => boolean,
  ): Promise<T> {
    const { shareMs, timeoutMs } = this.#nodes;
    const deadline = performance.now() + timeoutMs;
    const wait_ms = milliseconds(shareMs * WAIT_PART);
    const parse = (reply: Json) =>
      typeof reply.consistency_token === "string" && isValid(reply) ? (reply as T) : undefined;
    return this.#tokens.carry(token, (consistency_token) => {
      const attempt = () => ({ body: body({ consistency_token, wait_ms }), ms: shareMs });
      return this.#nodes.ask({ path, attempt, parse, deadline });
    });
  }
}

function isDecision(result: unknown): boolean {
  return isObject(result) && typeof result.allowed === "boolean";
}

function changeBatch(reply: Json): ChangeBatch | undefined {
  const texts = ["id", "cause", "arn", "action", "author", "token"];
  const isEvent = (one: unknown) =>
    isObject(one) &&
    typeof one.time_ms === "number" &&
    texts.every((name) => typeof one[name] === "string");
  const { events, cursor } = reply;
  const isValid = typeof cursor === "string" && Array.isArray(events) && events.every(isEvent);
  return isValid ? (reply as Json & ChangeBatch) : undefined;
}

function allowOrNull(decision: Allow | Deny): Allow | null {
  return decision.allowed ? decision : null;
}

/** A node reads 0 as its default. */
function milliseconds(ms: number): number {
  return Math.max(1, Math.round(ms));
}
