/** Settings, requests and answers. The fields of the last two have the HTTP API's names. */

export interface ClientOptions {
  /**
   * The URLs of the nodes, nearest first, as a list or separated by commas. `unix:/PATH` names a
   * node's Unix socket.
   */
  endpoints: string | readonly string[];
  /** The service's own API key, or an access key that signs each call. */
  apiKey: string | AccessKey;
  /** The time that a call may take. Each node gets an equal share. The default is 5,000. */
  timeoutMs?: number;
  /** After a failover, the time between two tries of the first node. The default is 30,000. */
  failbackMs?: number;
  /** Gets each mistake in a declaration or a policy once. The default is `console.warn`. */
  onWarning?: (message: string) => void;
}

/** An access key, or a session's credentials. Operations that return a credential need one. */
export interface AccessKey {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
  /** The default is `us-east-1`. */
  region?: string;
}

export interface CallOptions {
  /** The node applies this token's writes before it handles the call. */
  consistency_token?: string;
  /** Takes the place of the client's timeout. */
  timeoutMs?: number;
}

export type Value = string | number | boolean;
export type Context = Record<string, Value | readonly Value[]>;

/** `null` is absent. `undefined`, `NaN`, an invalid date and any other value are unknown. */
export type Fact = Value | bigint | { toJSON(): string } | null | undefined;
export type Facts = Record<string, Fact | readonly Fact[]>;

/** The meaning of the condition keys that a request omits. */
export type Keys = {
  /** By default an omitted key is unknown: it can satisfy a `Deny`, and never an `Allow`. */
  strict?: boolean;
  /** A final `*` covers each key with that prefix that has no value. */
  absent?: readonly string[];
  unknown?: readonly string[];
};

export type ScalarType = "text" | "enum" | "integer" | "number" | "boolean" | "uuid" | "time";
export type ColumnType = ScalarType | `${ScalarType}[]` | "json" | "json_scalars";

/** A row's values are the `column` of each row in `table` whose `key` equals `references`. */
export interface Relation {
  table: string;
  column: string;
  key: string;
  references: string;
  type?: ScalarType;
  where?: Record<string, string>;
}

/** A client's HTTP request, as the service received it. */
export interface SignedRequest {
  method: string;
  url: string;
  headers: Record<string, string | readonly string[]>;
  body_sha256?: string;
}

/** A client's request, or its JWT or API key. */
export type Credential =
  | { request: SignedRequest; bearer_token?: never; principal?: never }
  | { bearer_token: string; request?: never; principal?: never };

/** A credential, or an ARN or unique id. */
export type Subject = Credential | { principal: string; request?: never; bearer_token?: never };

/** Asks whether the subject may perform an action on a resource. */
export type Check = Subject & Question;

/** A check without its subject. */
export type Question = Keys & {
  action: string;
  resource: string;
  context?: Facts;
  resource_policy?: string | object;
  resource_account?: string;
  explain?: boolean;
  verdict_only?: boolean;
};

/** Asks whether the subject is valid. `service` is the prefix of the application's actions. */
export type Authentication = Subject & { service: string; context?: Facts };

/** The payload of a JWT. */
export type Claims = Readonly<Record<string, unknown> & { sub?: string }>;

/** Asks for the rows on which the subject may perform an action. */
export type PlanRequest = Subject & Keys & {
  action: string;
  resource: string;
  columns?: Record<string, string>;
  types?: Record<string, ColumnType>;
  relations?: Record<string, Relation>;
  context?: Facts;
  resource_account?: string;
  dialect?: "postgres" | "sqlite" | "mysql";
  first_parameter?: number;
};

export interface Consistency {
  /** The answer covers these writes too. */
  consistency_token?: string;
}

export interface WaitRequest {
  consistency_token: string;
  scope?: string;
  stage?: "received" | "durable" | "visible" | "confirmed" | "stable";
  /** The default is 10,000. */
  timeout_ms?: number;
}

/** The state from which a node answered. */
export interface Freshness {
  consistency_token: string;
  staleness_ms: number;
}

/** The reason why Writ could not identify the subject. */
export interface ErrorDetail {
  code: string;
  message: string;
}

/** A policy statement that decided a check. */
export interface Statement {
  policy: string;
  sid: string;
  index: number;
  allows: boolean;
}

interface Decided extends Freshness {
  /** The ARN behind a valid signature or bearer token. */
  principal?: string;
  statements: Statement[];
  explanation?: Record<string, unknown>;
  /** Set if the `bearer_token` is a JWT that Writ has verified. It is not enumerable. */
  claims?: Claims;
  /** For a deny: the keys that the check omitted, and that could have changed the verdict. */
  undeclared_keys?: string[];
}

export interface Allow extends Decided {
  allowed: true;
  verdict: "allow";
}

export interface Deny extends Decided {
  allowed: false;
  verdict: "explicit_deny" | "implicit_deny";
  /** Set for an unknown principal or a bad credential. */
  error?: ErrorDetail;
}

/** A filter for the rows that a check would allow. */
export interface Plan extends Freshness {
  kind: "all" | "none" | "conditional";
  tree: { op: string } & Record<string, unknown>;
  /** Set if the request had a `dialect`. */
  sql?: string;
  parameters?: string[];
  principal?: string;
  error?: ErrorDetail;
  /** The keys that policies test, and that the request omitted. */
  undeclared_keys?: string[];
}

export interface NodeLag {
  node: number;
  lag: number;
  why: string;
}

export interface WaitOutcome {
  propagated: boolean;
  result: "propagated" | "timed_out" | "unsatisfiable";
  reason: string;
  missing: NodeLag[];
  /** The nodes that answer nothing until they have the writes. */
  fenced: NodeLag[];
  /** The missing nodes that were removed, and whose stop an operator must confirm. */
  may_still_serve?: NodeLag[];
  not_in_effect: { state: "superseded" | "contested"; field: string; by: string[] }[] | null;
}

export interface ChangesRequest {
  /** The cursor of an earlier batch. */
  after: string;
  /** The time to wait for a first event. The default is 20,000, and 0 answers at once. */
  wait_ms?: number;
  limit?: number;
  /** Makes the call reject with the signal's reason. */
  signal?: AbortSignal;
}

export interface WatchOptions {
  /** The cursor of an earlier batch. Without it, the first batch has the current cursor. */
  after?: string;
  /** Ends the iteration without an error. */
  signal?: AbortSignal;
  /** Gets each outage or rate limit, before the next try. The default is `console.warn`. */
  onError?: (error: Error) => void;
}

/** Names an entity to read again. */
export interface ChangeEvent {
  /** The same at every node, so that a consumer can drop repeats. */
  id: string;
  /** `call`, `doubt`, `name`, `expiry` or `reset`. After `reset`, anything may have changed. */
  cause: string;
  arn: string;
  action: string;
  author: string;
  token: string;
  time_ms: number;
}

/** Events in an order that puts causes first. */
export interface ChangeBatch {
  events: ChangeEvent[];
  /** Resumes after these events, at any node. Save it once you have handled them. */
  cursor: string;
}
