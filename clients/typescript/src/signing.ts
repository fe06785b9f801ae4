/** Signs a request with AWS Signature Version 4, for the service `writ`. */

import { createHash, createHmac } from "node:crypto";

import type { AccessKey } from "./types.js";

/** Returns the headers to add. The signature also covers the `Host` that `url` implies. */
export function signedHeaders(
  { accessKeyId, secretAccessKey, sessionToken, region = "us-east-1" }: AccessKey,
  method: string,
  url: URL,
  body: string,
): Record<string, string> {
  const now = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const added: Record<string, string> = { "x-amz-date": now };
  if (sessionToken) added["x-amz-security-token"] = sessionToken;
  const headers = Object.entries({ host: url.host, ...added });
  const names = headers.map(([name]) => name).join(";");
  const lines = headers.map(([name, text]) => `${name}:${text}\n`).join("");
  const path = url.pathname.split("/").map(encode).join("/");
  const query = [...url.searchParams].map((pair) => pair.map(encode).join("=")).sort();
  const request = [method, path, query.join("&"), lines, names, sha256(body)].join("\n");
  const scope = [now.slice(0, 8), region, "writ", "aws4_request"];
  const text = ["AWS4-HMAC-SHA256", now, scope.join("/"), sha256(request)].join("\n");
  let signature = Buffer.from(`AWS4${secretAccessKey}`);
  for (const step of [...scope, text]) {
    signature = createHmac("sha256", signature).update(step).digest();
  }
  const proof = `SignedHeaders=${names}, Signature=${signature.toString("hex")}`;
  const credential = [accessKeyId, ...scope].join("/");
  return { ...added, authorization: `AWS4-HMAC-SHA256 Credential=${credential}, ${proof}` };
}

function encode(text: string): string {
  const escape = (one: string) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text).replace(/[!'()*]/g, escape);
}

function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
