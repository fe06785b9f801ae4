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

/**
 * The address is unknown if its sender forwards for another one. If Express took it from a header,
 * the entries after it are listed proxies, and only that header counts.
 */
function address(headers: Headers, { ip, ips = [], socket }: Request): string | undefined {
  const own = host(ip ?? socket.remoteAddress ?? "");
  const isResolved = ips.length > 0 || (ip !== undefined && ip !== socket.remoteAddress);
  const lists = FORWARDING_HEADERS.flatMap((name) => headers.get(name)?.join(",") ?? []).map(
    (line) => line.split(",").flatMap((entry) => (entry.trim() ? host(entry) : [])),
  );
  const [first = []] = lists;
  const isForwarded = isResolved && first.includes(own);
  const hops = isForwarded ? first.slice(0, first.lastIndexOf(own)) : lists.flat();
  return own && hops.every((hop) => hop === own) ? own : undefined;
}

/** Returns the address in a header's entry, without its port and the prefix of IPv4 in IPv6. */
function host(entry: string): string {
  const text = entry.trim().toLowerCase();
  const named = /(?:^|;)\s*for="?([^";]*)/.exec(text)?.[1] ?? text;
  const bare = named.replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, "$1$2");
  return bare.replace(/^::ffff:(?=\d+\.)/, "");
}

function header(lines: string[] = []): string[] | undefined {
  const isExact = (line: string) => READERS.text(line) === line && !line.includes("\ufffd");
  return lines.length <= 1 && lines.every(isExact) ? lines : undefined;
}
