/** Hands over the claims of a JWT that a node has verified. */

import { parsed } from "./facts.js";
import { isObject } from "./nodes.js";
import type { Allow, Deny, Subject } from "./types.js";

/** Adds the claims, which no log of the decision shows. */
export function withClaims<T extends Allow | Deny>(decision: T, { bearer_token }: Subject): T {
  const [, payload, signature] = bearer_token?.split(".") ?? [];
  // A node names the principal only of a credential that it has verified.
  if (!payload || !signature || !decision.principal || "error" in decision) return decision;
  const value = parsed(Buffer.from(payload, "base64url").toString());
  return isObject(value) ? Object.defineProperty(decision, "claims", { value }) : decision;
}
