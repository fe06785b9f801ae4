/** The condition keys that a client's request shows. A key that it leaves in doubt is unknown. */

import type { IncomingMessage } from "node:http";

import { READERS } from "./facts.js";
import type { Facts } from "./types.js";

const FORWARDING_HEADERS = ["x-forwarded-for", "x-real-ip", "forwarded"];

type Headers = ReadonlyMap<string, string[]>;
/** Express sets `ips` to the forwarded addresses that `trust proxy` accepts. */
type Request = IncomingMessage & { ip?: string | undefined; ips?: string[] };

/** Takes the lines of each header, by its lower-case name. */
export function connectionKeys(origin: string, headers: Headers, request: Request): Facts {
  const schemes = headers.get("x-forwarded-proto")?.[0] ?? "";
  return {
    "aws:SecureTransport": origin.startsWith("https:") && !/^(http|ws)\s*(,|$)/i.test(schemes),
    "aws:SourceIp": address(headers, request),
    "aws:UserAgent": header(headers.get("user-agent")),
    "aws:Referer": header(headers.get("referer")),
  };
}

/** Only a header's last entry counts: the client can write the proxy's address before it. */
function address(headers: Headers, { ip, ips = [], socket }: Request): string | undefined {
  const plain = (ip ?? socket.remoteAddress)?.replace(/^::ffff:(?=\d+\.)/, "");
  const isResolved = ips.length > 0 || (ip !== undefined && ip !== socket.remoteAddress);
  const lines = FORWARDING_HEADERS.flatMap((name) => headers.get(name)?.at(-1) ?? []);
  const isLast = (line: string) => line.split(",").at(-1)?.trim() === plain;
  return isResolved || lines.every(isLast) ? plain : undefined;
}

function header(lines: string[] = []): string[] | undefined {
  const isExact = (line: string) => READERS.text(line) === line && !line.includes("\ufffd");
  return lines.length <= 1 && lines.every(isExact) ? lines : undefined;
}
