/**
 * Route rules, with the syntax and the refusals of Writ's gateways.
 *
 * Nothing is normalized. A request that the application might read as another one is refused.
 */

import { unescape } from "node:querystring";

import { READERS } from "./facts.js";
import { Resource } from "./resource.js";
import { fill, templateProblem } from "./template.js";

/**
 * Maps requests to an action and a resource, or declares that they need no credential.
 *
 * `GET` includes `HEAD`. In `path`, `{name}` matches one segment and a final `{*name}` matches the
 * rest. `{name:int}` and `{name:uuid}` refuse all but one spelling of such a value. Without a type,
 * the client also needs the permission on that spelling; with `{name:text}` it does not. In a
 * `resource` that is text, `{name}` stands for the decoded value. A `Resource` loads its row.
 */
export type Route = { methods: readonly string[]; path: string } & (
  | {
      action: string;
      resource: string;
      /** The keys that the resource lacks. All others are unknown. */
      absent?: readonly string[];
      public?: never;
    }
  | { action: string; resource: Resource; absent?: never; public?: never }
  | { public: true; action?: never; resource?: never }
  | {
      /** The rule needs only a valid caller. The value is the prefix of your actions. */
      authenticated: string;
      action?: never;
      resource?: never;
      public?: never;
    }
);

/** A request that does not reach the application, with the default answer's status and text. */
export interface Refusal {
  status: number;
  message: string;
  /** `hidden` is a deny for a loaded row, and `missing` means that `load` found none. */
  reason: (typeof REASONS)[keyof typeof REASONS] | "hidden" | "missing" | "no_rule";
  /** The rule's action, if Writ has denied it. */
  action?: string;
}

const REASONS = {
  400: "invalid",
  401: "unauthenticated",
  403: "denied",
  413: "too_large",
  503: "unavailable",
} as const;

/** The middleware answers a request itself. */
export class Rejection extends Error {
  readonly refusal: Refusal;

  constructor(
    readonly status: keyof typeof REASONS,
    message: string,
    details: Partial<Pick<Refusal, "reason" | "action">> = {},
  ) {
    super(message);
    this.refusal = { status, message, reason: REASONS[status], ...details };
  }
}

const TARGET_BYTES_MAX = 16 << 10;
/** Frameworks let these headers replace the method, the path or the principal. */
const RESERVED_HEADERS = new Set([
  "x-http-method",
  "x-http-method-override",
  "x-method-override",
  "x-rewrite-url",
  "x-writ-principal",
]);
const VARIABLE_SEGMENT = /^\{(?:\*(?!.*:))?([\w-]+)(?::int|:uuid|:text)?\}$/;
/** The most resources that one path can stand for. */
const READINGS_MAX = 32;
const AMBIGUOUS_ESCAPED = /;|%(2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f)/i;
const AMBIGUOUS_DECODED = /[\\\p{Cc}]|\/\/|\/\s*\.\.?\s*(\/|;|$)|%(2[5ef]|5c)/iu;

/** The decoded value of each variable of a path. */
export type PathValues = Record<string, string>;

export class Rule {
  readonly #names: string[];
  readonly #pattern: RegExp;
  readonly #folded: RegExp;

  constructor(readonly route: Route) {
    this.#names = route.path.split("/").flatMap((one) => VARIABLE_SEGMENT.exec(one)?.[1] ?? []);
    const problem = findProblem(route, this.#names);
    if (problem) throw new TypeError(`route ${route.path}: ${problem}`);
    this.#pattern = pattern(route.path);
    this.#folded = pattern(fold(route.path));
  }

  accepts(method: string): boolean {
    const { methods } = this.route;
    return methods.includes(method) || (method === "HEAD" && methods.includes("GET"));
  }

  capture(path: string): PathValues | undefined {
    const values = this.#pattern.exec(path)?.slice(1);
    return values && Object.fromEntries(this.#names.map((name, at) => [name, values[at] ?? ""]));
  }

  /** Returns true if the path matches, apart from letter case and a final slash. */
  resembles(path: string): boolean {
    const bare = withoutFinalSlash(fold(path));
    return this.#folded.test(bare) || this.#folded.test(`${bare}/`);
  }

  /** Returns true if this rule spells out every name that the other does. */
  isAsExactAs(other: Rule): boolean {
    const isName = (segment = "") => /^[^{]/.test(segment);
    const [{ path }, others] = [this.route, other.route.path.split("/")];
    const covers = (segment: string, at: number) => isName(segment) || !isName(others[at]);
    return !path.includes("{*") && path.split("/").every(covers);
  }

  /** Returns true if a value has the one spelling of its variable's type. */
  isCanonical(name: string, value: string): boolean {
    const { path, resource } = this.route;
    const declared = resource instanceof Resource && resource.declaration.variables[name]?.type;
    const fits = (type: "integer" | "uuid", suffix: string) =>
      (declared !== type && !path.includes(`{${name}:${suffix}}`)) ||
      READERS[type](value) === value;
    return fits("integer", "int") && fits("uuid", "uuid");
  }
}

/** Returns the first rule that matches a raw path and query. */
export function find(rules: readonly Rule[], method: string, target: string): [Route, PathValues] {
  const path = decodedPath(target);
  if (path === undefined) throw new Rejection(400, "the path or the query is ambiguous");
  const missed: Rule[] = [];
  for (const rule of rules.filter((one) => one.accepts(method))) {
    const values = rule.capture(path);
    if (values) {
      if (!missed.every((other) => rule.isAsExactAs(other))) break;
      const isCanonical = Object.entries(values).every((one) => rule.isCanonical(...one));
      if (isCanonical) return [rule.route, values];
      throw new Rejection(400, "a segment is no plain integer or lower-case UUID");
    }
    if (rule.resembles(path)) missed.push(rule);
  }
  throw missed.length > 0
    ? new Rejection(400, "the path misses its rule by letter case or a final slash")
    : new Rejection(403, "no rule matches the request", { reason: "no_rule" });
}

/** Returns the ARNs that a request needs: one for each way in which to read its values. */
export function resources(path: string, template: string, values: PathValues): string[] {
  let all = [values];
  for (const [name, value] of Object.entries(values)) {
    if (!template.includes(`{${name}}`) || path.includes(`{${name}:`)) continue;
    all = all.flatMap((others) => readings(value).map((one) => ({ ...others, [name]: one })));
    if (all.length > READINGS_MAX) {
      throw new Rejection(400, "too many segments have a second spelling");
    }
  }
  return all.map((one) => fill(template, (name) => one[name] ?? ""));
}

/** Returns the value, and each other one as which the application may read it. */
function readings(value: string): string[] {
  // The application may ignore a slash at the end of `{*name}`.
  const bare = withoutFinalSlash(value);
  const [all, text] = [new Set([value, bare]), bare.trim().toLowerCase()];
  const digits = /^[+-]?[\p{N}_]+(?=(\.0*)?$)/u.exec(text)?.[0].replaceAll("_", "") ?? "";
  if (/[^\d+-]/.test(digits)) throw new Rejection(400, "a number has digits outside ASCII");
  if (/\d/.test(digits)) all.add(String(BigInt(digits)));
  const uuid = READERS.uuid(/^[{}]*([^{}]*)[{}]*$/.exec(text.replace(/urn:|uuid:|-/g, ""))?.[1]);
  return [...(uuid ? all.add(String(uuid)) : all)];
}

/** Takes the values of each header under its lower-case name, and the raw path and query. */
export function checkHeaders(headers: ReadonlyMap<string, string[]>, target: string): void {
  const isEcho = (value: string) => value === target || value === target.split("?", 1)[0];
  const overrides = ([name, values]: [string, string[]]) => {
    const normal = name.replace(/[^a-z0-9]/g, "-");
    // Azure Application Gateway adds this header to every request.
    return normal === "x-original-url" ? !values.every(isEcho) : RESERVED_HEADERS.has(normal);
  };
  if ([...headers].some(overrides)) {
    throw new Rejection(400, "a header overrides the method, the path or the principal");
  }
  if ((headers.get("authorization")?.length ?? 0) > 1) {
    throw new Rejection(400, "the Authorization header is repeated");
  }
}

function decodedPath(target: string): string | undefined {
  if (target.length > TARGET_BYTES_MAX || !/^\/[!"$-~]*$/.test(target)) return undefined;
  const [escaped = ""] = target.split("?", 1);
  const pairs = target.slice(escaped.length + 1).split(/[&;]/);
  const isOverride = (pair: string) => /^_method$/i.test(unescape(pair.replace(/=.*/, "")));
  if (AMBIGUOUS_ESCAPED.test(escaped) || pairs.some(isOverride)) return undefined;
  try {
    const path = decodeURIComponent(escaped);
    return AMBIGUOUS_DECODED.test(path) ? undefined : path;
  } catch {
    return undefined;
  }
}

function findProblem(route: Route, names: string[]): string | undefined {
  const { methods, path } = route;
  const segments = path.split("/");
  const literals = segments.filter((one) => !VARIABLE_SEGMENT.test(one));
  if (methods.length === 0 || !methods.every((one) => /^[A-Z_-]+$/.test(one))) {
    return "list HTTP methods in upper case";
  }
  if (!path.startsWith("/") || AMBIGUOUS_DECODED.test(path)) {
    return "the path must start with a slash and have no ambiguous segment";
  }
  if (/[{}*?%]/.test(literals.join("")) || segments.slice(0, -1).join("").includes("{*")) {
    return "a segment must be unescaped text, `{name}`, `{name:int}`, `{name:uuid}`, " +
      "`{name:text}` or a final `{*name}`";
  }
  if (new Set(names).size < names.length) return "the path repeats a variable";
  if (route.public === true) {
    const hasMore = "action" in route || "resource" in route || "authenticated" in route;
    return hasMore ? "a public rule has no action" : undefined;
  }
  if ("authenticated" in route) {
    const hasMore = "action" in route || "resource" in route;
    const service: unknown = route.authenticated;
    if (!hasMore && typeof service === "string" && /^[\w-]+$/.test(service)) return undefined;
    return "`authenticated` takes the prefix of your actions, alone";
  }
  const { action, resource } = route;
  if (!/^[\w-]+:[\w-]+$/.test(action)) return "the action must be `service:Action`";
  if (!(resource instanceof Resource)) return templateProblem(resource, names);
  if (route.absent) return "the resource declares its own absent keys";
  return resource.declaration.load ? undefined : "the resource has no `load`";
}

function pattern(path: string): RegExp {
  const part = (segment: string) => {
    if (segment.startsWith("{")) return segment.startsWith("{*") ? "(.*)" : "([^/]+)";
    return segment.replace(/[$()+.[\]^|]/g, "\\$&");
  };
  return new RegExp(`^${path.split("/").map(part).join("/")}$`, "s");
}

function withoutFinalSlash(text: string): string {
  return text.endsWith("/") ? text.slice(0, -1) : text;
}

function fold(text: string): string {
  return text.toUpperCase().toLowerCase();
}
