/** Express middleware that lets a request through only if a rule matches it and Writ allows it. */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";

import { bodySha256 } from "./body.js";
import type { Client } from "./client.js";
import { connectionKeys } from "./connection.js";
import { DeniedError, RefusedError, TokenRefusedError, WritError } from "./errors.js";
import {
  checkHeaders,
  find,
  type PathValues,
  type Refusal,
  Rejection,
  resources,
  type Route,
  Rule,
} from "./routes.js";
import { fill } from "./template.js";
import type { Allow, Check, Claims, Credential, Facts, Subject } from "./types.js";

export type { Refusal, Route };

const ANONYMOUS = "anonymous";

type Details = Partial<Pick<Refusal, "reason" | "action">>;
type Supplied = Subject | null | undefined;

export interface MiddlewareOptions {
  client: Client;
  /**
   * The URL at which clients reach the service, such as `https://shop.example`. Its path is the
   * prefix that a proxy strips.
   */
  origin: string;
  /** The first match applies, and a request without one gets a 403. */
  routes: readonly Route[];
  /** The largest body of a signed request, which is read to compute its hash. Default: 1 MiB. */
  bodyBytesMax?: number;
  /** Receives the cause when Writ gives no answer. The default is `console.error`. */
  onError?: (error: WritError) => void;
  /** Receives the reason why Writ cannot identify a client. The default is `console.warn`. */
  onUnidentified?: (cause: string) => void;
  /** Finds the subject, as in a cookie. Without a result, the `Authorization` header applies. */
  subject?(request: IncomingMessage): Supplied | PromiseLike<Supplied>;
  /** Checks a request without a credential as the principal `anonymous`. */
  visitors?: boolean;
  /**
   * Answers a refused request in place of the middleware. The response has the default status. You
   * can declare the parameters with Express's types. It does not apply to `writUpgrade`.
   */
  refuse?(refusal: Refusal, request: IncomingMessage, response: ServerResponse): unknown;
}

/** An allowed request. Handlers find it in `request.writ`, except on public routes. */
export interface Access {
  /** The client's ARN, the principal that `subject` gave, or `anonymous`. */
  principal: string;
  /**
   * The client's credential, to spread into further checks and plans. It is not enumerable. With
   * the options `subject` and `visitors` it can hold a `principal`, which only `authorize` refuses.
   */
  subject: Credential;
  /** The condition keys that the request shows. `undefined` is unknown. */
  context: Facts;
  /** The row that the route's `Resource` loaded. */
  row?: unknown;
  /** The payload of the client's JWT, which Writ has verified, or `{}`. It is not enumerable. */
  readonly claims?: Claims;
}

declare global {
  // eslint-disable-next-line @typescript-eslint/no-namespace -- Express declares its types in one.
  namespace Express {
    interface Request {
      writ?: Access;
    }
  }
}

type Request = IncomingMessage & { writ?: Access; originalUrl?: string; ip?: string | undefined };
type UpgradeListener = (request: Request, socket: Duplex, head: Buffer) => void;
type Middleware = (
  request: Request,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void;

/** Returns the middleware. Mount it before any body parser. Rules omit the mount path. */
export function writMiddleware(options: MiddlewareOptions): Middleware {
  const { onError = console.error } = options;
  const admit = guard(options);
  return (request, response, next) => {
    admit(request)
      .then(() => {
        next();
      })
      .catch((error: unknown) => {
        if (error instanceof WritError) onError(error);
        const { status, message, refusal } = rejection(error);
        if (status === 401) response.setHeader("www-authenticate", "Bearer");
        response.statusCode = status;
        if (options.refuse) return options.refuse(refusal, request, response);
        return response.setHeader("content-type", "text/plain").end(`${message}\n`);
      })
      .catch(next);
  };
}

/**
 * Guards a listener for a server's `upgrade` event, which no Express middleware sees. Rules have
 * the whole path. Behind a proxy, `aws:SourceIp` is unknown unless an earlier listener sets `ip`.
 */
export function writUpgrade(options: MiddlewareOptions, accept: UpgradeListener): UpgradeListener {
  const { onError = console.error } = options;
  const admit = guard(options);
  return (request, socket, head) => {
    const destroy = () => socket.destroy();
    const refuse = (status: number) => {
      const challenge = status === 401 ? "www-authenticate: Bearer\r\n" : "";
      const headers = `${challenge}connection: close\r\ncontent-length: 0\r\n`;
      socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n${headers}\r\n`, destroy);
    };
    // Node.js has removed its own listener, so a client's reset would end the process.
    socket.on("error", destroy);
    admit(request)
      .then(() => {
        accept(request, socket, head);
      })
      .catch((error: unknown) => {
        if (error instanceof WritError) onError(error);
        refuse(rejection(error).status);
      })
      .catch((error: unknown) => {
        console.error(error);
        refuse(500);
      });
  };
}

/** Returns a function that sets `request.writ`, or rejects. */
function guard(options: MiddlewareOptions) {
  const { bodyBytesMax = 1 << 20 } = options;
  if (!/^https?:\/\/[^/?#@\s]+(\/[^/?#\s]+)*\/?$/.test(options.origin)) {
    throw new TypeError("the origin must be an http or https URL without a query");
  }
  const origin = options.origin.replace(/\/$/, "");
  const rules = options.routes.map((route) => new Rule(route));
  return async (request: Request): Promise<void> => {
    const headers = rawHeaders(request);
    checkHeaders(headers, rawTarget(request));
    const [route, values] = find(rules, request.method ?? "", request.url ?? "");
    if (route.public === true) return;
    // A malformed credential is never a visitor's.
    const isAnonymous = !headers.has("authorization") && !/x-amz-/i.test(rawTarget(request));
    const subject =
      (await options.subject?.(request)) ??
      (options.visitors && isAnonymous
        ? { principal: ANONYMOUS }
        : await credential(request, headers, origin, bodyBytesMax));
    if (!subject.bearer_token && !subject.principal && !subject.request) throw noCredential();
    const context = connectionKeys(origin, headers, request);
    const { allow, ...loaded } = await checkRoute(options, route, values, request, {
      subject,
      context,
    });
    const principal = subject.principal ?? allow.principal ?? "";
    const access = { principal, ...loaded, subject: subject as Credential, context };
    request.writ = Object.defineProperties(access, {
      subject: { enumerable: false },
      claims: { value: allow.claims ?? {} },
    });
  };
}

async function checkRoute(
  options: MiddlewareOptions,
  route: Exclude<Route, { public: true }>,
  values: PathValues,
  request: Request,
  caller: { subject: Subject; context: Facts },
): Promise<{ allow: Allow; row?: unknown }> {
  const [{ client }, { subject, context }] = [options, caller];
  if ("authenticated" in route) {
    const call = client.authenticate({ ...subject, context, service: route.authenticated });
    return { allow: await required(options, subject, call, {}) };
  }
  const { action, resource, absent } = route;
  const ask = (check: Check, reason: Refusal["reason"]) => {
    const call = client.require({ ...check, verdict_only: true });
    return required(options, subject, call, { reason, action });
  };
  const check = { ...subject, context, action };
  if (typeof resource === "string") {
    const keys = { strict: true, absent };
    const [arn = "", ...others] = resources(route.path, resource, values);
    const allow = await ask({ ...check, ...keys, resource: arn }, "denied");
    for (const other of others) await ask({ ...check, ...keys, resource: other }, "denied");
    return { allow };
  }
  const row = await resource.declaration.load?.(values, request);
  if (!row) {
    // A bad credential must get the same answer as for a row that exists.
    const arn = fill(resource.declaration.arn, (name) => values[name] ?? "");
    await ask({ ...check, resource: arn }, "missing");
    throw denial(subject, { reason: "missing", action });
  }
  return { allow: await ask(resource.toCheck(caller, action, row), "hidden"), row };
}

/** Returns the call's allow. A deny rejects with these details. */
async function required(
  { onUnidentified = console.warn }: MiddlewareOptions,
  subject: Subject,
  call: Promise<Allow>,
  details: Details,
): Promise<Allow> {
  try {
    return await call;
  } catch (error) {
    if (!(error instanceof DeniedError)) throw error;
    if (!error.deny.error) throw denial(subject, details);
    const { code, message } = error.deny.error;
    // No part of a signed request may reach the log, so its refusal gives only the code.
    const cause = subject.request ? code : `${code} ${JSON.stringify(message)}`;
    onUnidentified(`Writ cannot identify the client: ${cause}`);
    if (code === "NoSuchEntity") throw denial(subject, { ...details, reason: "denied" });
    throw new Rejection(401, "the credential is not valid");
  }
}

/** A visitor may get access by signing in. */
function denial({ principal }: Subject, details: Details): Rejection {
  return principal === ANONYMOUS ? noCredential() : new Rejection(403, "access denied", details);
}

function noCredential(): Rejection {
  return new Rejection(401, "the request has no credential");
}

function rawTarget(request: Request): string {
  return request.originalUrl ?? request.url ?? "";
}

/** Returns every header line. Node.js drops some repeated headers from `request.headers`. */
function rawHeaders({ headersDistinct }: Request): Map<string, string[]> {
  const utf8 = (value: string) => Buffer.from(value, "latin1").toString();
  const entries = Object.entries(headersDistinct);
  return new Map(entries.map(([name, values = []]) => [name, values.map(utf8)]));
}

async function credential(
  request: Request,
  headers: ReadonlyMap<string, string[]>,
  origin: string,
  bodyBytesMax: number,
): Promise<Credential> {
  const authorization = headers.get("authorization")?.[0] ?? "";
  const token = /^bearer +(\S.*)$/i.exec(authorization)?.[1];
  if (token !== undefined) return { bearer_token: token };
  if (!authorization.startsWith("AWS4-") && !rawTarget(request).includes("X-Amz-Signature=")) {
    throw noCredential();
  }
  return {
    request: {
      method: request.method ?? "",
      url: origin + rawTarget(request),
      // Writ takes the host from the URL, so a signature for another host fails.
      headers: Object.fromEntries([...headers].filter(([name]) => name !== "host")),
      body_sha256: await bodySha256(request, bodyBytesMax),
    },
  };
}

/** Returns the answer for an expected error, and throws any other. */
function rejection(error: unknown): Rejection {
  if (error instanceof Rejection) return error;
  if (!(error instanceof WritError)) throw error;
  const isRefused = error instanceof RefusedError && !(error instanceof TokenRefusedError);
  return isRefused && [400, 413].includes(error.status)
    ? new Rejection(400, "the request cannot be authorized")
    : new Rejection(503, "authorization is unavailable");
}
