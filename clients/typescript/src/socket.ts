/** Sends a request over a Unix socket, which `fetch` cannot do. */

import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";

/** An endpoint with this prefix is the path of a socket. */
export const SOCKET = "unix:";

export interface Outgoing {
  method: string;
  headers: Record<string, string>;
  body: string | undefined;
  signal: AbortSignal;
}

export interface Reply {
  status: number;
  text: string;
}

export async function overSocket(
  endpoint: string,
  path: string,
  { body, ...options }: Outgoing,
): Promise<Reply> {
  const socketPath = endpoint.slice(SOCKET.length);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ ...options, socketPath, path }, resolve)
      .on("error", reject)
      .end(body);
  });
  return { status: response.statusCode ?? 0, text: await text(response) };
}
