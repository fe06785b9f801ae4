/** Express middleware that lets a request through only if a rule matches it and Writ allows it. */

import type { IncomingMessage, ServerResponse } from "node:http";

import { bodySha256 } from "./body.js";
import type { Client } from "./client.js";
import { DeniedError, RefusedError, TokenRefusedError, WritError } from "./errors.js";
import { checkHeaders, find, Rejection, type Route, Rule } from "./routes.js";
import type { Context, Credential } from "./types.js";

export type { Route };

export interface MiddlewareOptions {
  client: Client;
  /** The URL at which clients reach the service, such as `https://shop.example`. */
  origin: string;
  /** The first match applies, and a request without one gets a 403. */
  routes: readonly Route[];
  /** The largest body of a signed request, which is read to compute its hash. Default: 1 MiB. */
  bodyBytesMax?: number;
  /** Receives the cause when Writ gives no answer. The default is `console.error`. */
  onError?: (error: WritError) => void;
}

/** An allowed request. Handlers find it in `request.writ`, except on public routes. */
export interface Access {
  /** The client's ARN. */
  principal: string;
  /** The client's credential, for further checks and plans. It is not enumerable. */
  subject: Credential;
  /** The condition keys of the client's connection. */
  context: Context;
}

declare global {
  // eslint-disable-next-line @typescript-eslint/no-namespace -- Express declares its types in one.
  namespace Express {
    interface Request {
      writ?: Access;
    }
  }
}

type Request = IncomingMessage & Express.Request & { originalUrl: string; ip?: string | undefined };
type Middleware = (
  request: Request,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void;

/** Returns the middleware. Mount it before any body parser. Rules omit the mount path. */
export function writMiddleware(options: MiddlewareOptions): Middleware {
  const { client, bodyBytesMax = 1 << 20, onError = console.error } = options;
  if (!/^https?:\/\/[^/?#@\s]+\/?$/.test(options.origin)) {
    throw new TypeError("the origin must be an http or https URL without a path");
  }
  const origin = options.origin.replace(/\/$/, "");
  const rules = options.routes.map((route) => new Rule(route));

  async function admit(request: Request): Promise<void> {
    const headers = rawHeaders(request);
    checkHeaders(headers);
    const [route, resources] = find(rules, request.method ?? "", request.url ?? "");
    if (route.public === true) return;
    const subject = await credential(request, headers, origin, bodyBytesMax);
    const context: Context = { "aws:SecureTransport": origin.startsWith("https:") };
    if (request.ip) context["aws:SourceIp"] = request.ip.replace(/^::ffff:(?=\d+\.)/, "");
    let principal = "";
    for (const resource of resources) {
      const check = { ...subject, action: route.action, resource, context, verdict_only: true };
      principal = (await client.require(check)).principal ?? "";
    }
    const access = { principal, subject, context };
    request.writ = Object.defineProperty(access, "subject", { enumerable: false });
  }

  return (request, response, next) => {
    admit(request)
      .then(() => {
        next();
      })
      .catch((error: unknown) => {
        if (error instanceof WritError) onError(error);
        const { status, message } = rejection(error);
        if (status === 401) response.setHeader("www-authenticate", "Bearer");
        response.writeHead(status, { "content-type": "text/plain" }).end(`${message}\n`);
      })
      .catch(next);
  };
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
  if (!authorization.startsWith("AWS4-") && !request.originalUrl.includes("X-Amz-Signature=")) {
    throw new Rejection(401, "the request has no credential");
  }
  return {
    request: {
      method: request.method ?? "",
      url: origin + request.originalUrl,
      // Writ takes the host from the URL, so a signature for another host fails.
      headers: Object.fromEntries([...headers].filter(([name]) => name !== "host")),
      body_sha256: await bodySha256(request, bodyBytesMax),
    },
  };
}

/** Returns the answer for an expected error, and throws any other. */
function rejection(error: unknown): Rejection {
  if (error instanceof Rejection) return error;
  if (error instanceof DeniedError) {
    return error.deny.error
      ? new Rejection(401, "the credential is not valid")
      : new Rejection(403, "access denied");
  }
  if (!(error instanceof WritError)) throw error;
  const isRefused = error instanceof RefusedError && !(error instanceof TokenRefusedError);
  return isRefused && [400, 413].includes(error.status)
    ? new Rejection(400, "the request cannot be authorized")
    : new Rejection(503, "authorization is unavailable");
}
