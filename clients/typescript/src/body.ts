/** Hashes the body of a request, and leaves it in the stream for the application's parser. */

import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";

import { Rejection } from "./routes.js";

export async function bodySha256(request: IncomingMessage, bytesMax: number): Promise<string> {
  const { "content-length": length = "0", "transfer-encoding": encoding } = request.headers;
  const hash = createHash("sha256");
  if (length !== "0" || encoding !== undefined) hash.update(await peek(request, bytesMax));
  return hash.digest("hex");
}

function peek(request: IncomingMessage, bytesMax: number): Promise<Buffer> {
  if (request.readableDidRead) throw new Error("mount Writ's middleware before any body parser");
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let size = 0;
    const stop = () => request.off("readable", read).off("close", abandon);
    const abandon = () => {
      stop();
      reject(new Rejection(400, "the body is incomplete"));
    };
    const read = () => {
      while (request.readableLength > 0) {
        const chunk = request.read() as Buffer;
        chunks.push(chunk);
        size += chunk.length;
      }
      if (size > bytesMax) {
        stop().resume();
        reject(new Rejection(413, "the body is too large"));
      } else if (request.complete) {
        const body = Buffer.concat(chunks);
        // INVARIANT: this runs in the same tick as the last read, or the stream would end.
        stop().unshift(body);
        resolve(body);
      }
    };
    if (request.destroyed) abandon();
    else if (request.complete) read();
    else request.on("readable", read).on("close", abandon);
  });
}
