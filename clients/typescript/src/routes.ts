/**
 * Route rules, with the syntax and the refusals of Writ's gateways.
 *
 * Nothing is normalized. A request that the application might read as another one is refused.
 */

import { unescape } from "node:querystring";

/**
 * Maps requests to an action and a resource, or declares that they need no credential.
 *
 * `GET` includes `HEAD`. In `path`, `{name}` matches one segment and a final `{*name}` matches the
 * rest. In `resource`, `{name}` stands for the decoded value.
 */
export type Route = { methods: readonly string[]; path: string } & (
  | { action: string; resource: string; public?: never }
  | { public: true; action?: never; resource?: never }
);

/** The middleware answers a request itself. */
export class Rejection extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

const TARGET_BYTES_MAX = 16 << 10;
/** Frameworks let these headers replace the method, the path or the principal. */
const RESERVED_HEADERS = new Set([
  "x-http-method",
  "x-http-method-override",
  "x-method-override",
  "x-original-url",
  "x-rewrite-url",
  "x-writ-principal",
]);
const VARIABLE_SEGMENT = /^\{\*?([\w-]+)\}$/;
const RESOURCE_VARIABLE = /\{([\w-]+)\}/g;
const AMBIGUOUS_ESCAPED = /;|%(2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f)/i;
const AMBIGUOUS_DECODED = /[\\\p{Cc}]|\/\/|\/\s*\.\.?\s*(\/|;|$)|%(2[5ef]|5c)/iu;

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

  /** Returns the resources that a request needs, or none if the rule does not match. */
  resources(method: string, path: string): string[] {
    const { methods, resource = "*" } = this.route;
    if (!methods.includes(method) && !(method === "HEAD" && methods.includes("GET"))) return [];
    const values = this.#pattern.exec(path)?.slice(1);
    if (values) {
      const fill = (edit: (value: string) => string) =>
        resource.replace(RESOURCE_VARIABLE, (_, name: string) =>
          edit(values[this.#names.indexOf(name)] ?? ""),
        );
      // The application may ignore a slash at the end of `{*name}`.
      return [...new Set([fill((value) => value), fill(withoutFinalSlash)])];
    }
    const bare = withoutFinalSlash(fold(path));
    if (this.#folded.test(bare) || this.#folded.test(`${bare}/`)) {
      throw new Rejection(400, "the path misses its rule by letter case or a final slash");
    }
    return [];
  }
}

/** Returns the first rule that matches a raw path and query, and its resources. */
export function find(rules: readonly Rule[], method: string, target: string): [Route, string[]] {
  const path = decodedPath(target);
  if (path === undefined) throw new Rejection(400, "the path or the query is ambiguous");
  for (const rule of rules) {
    const resources = rule.resources(method, path);
    if (resources.length > 0) return [rule.route, resources];
  }
  throw new Rejection(403, "no rule matches the request");
}

/** Takes the values of each header, under its lower-case name. */
export function checkHeaders(headers: ReadonlyMap<string, string[]>): void {
  if ([...headers.keys()].some((name) => RESERVED_HEADERS.has(name.replace(/[^a-z0-9]/g, "-")))) {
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
    return "a segment must be unescaped text, `{name}` or a final `{*name}`";
  }
  if (new Set(names).size < names.length) return "the path repeats a variable";
  if (route.public === true) {
    return "action" in route || "resource" in route ? "a public rule has no action" : undefined;
  }
  const { action, resource } = route;
  if (!/^[\w-]+:[\w-]+$/.test(action)) return "the action must be `service:Action`";
  if (!/^(\*$|arn:([^:{]*:){4})/.test(resource)) {
    return "the resource must be `*` or an ARN with variables only after the fifth colon";
  }
  const unknown = resource.replace(RESOURCE_VARIABLE, (all, name: string) =>
    names.includes(name) ? "" : all,
  );
  return unknown.includes("{") ? "the resource has a variable that the path lacks" : undefined;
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
