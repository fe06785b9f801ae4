/** The errors of the client. A deny is never a `WritError`. */

import type { Deny } from "./types.js";

/** Writ gave no answer. */
export class WritError extends Error {
  override name = "WritError";
}

/** No node answered within the deadline. The message has each node's failure. */
export class UnavailableError extends WritError {
  override name = "UnavailableError";
}

/** A node refused the call: invalid input, the service's own API key, or a rate limit. */
export class RefusedError extends WritError {
  override name = "RefusedError";

  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
  ) {
    super(`Writ refused the call with ${status} ${code}: ${message}`);
  }
}

/**
 * A consistency token is invalid or covers lost writes. Later answers may lack its writes. If the
 * client itself held the token, it has dropped it.
 */
export class TokenRefusedError extends RefusedError {
  override name = "TokenRefusedError";
}

/**
 * The cursor is too old for every node that answered, so changes were missed. Take a new cursor,
 * and then read your entities again.
 */
export class CursorExpiredError extends WritError {
  override name = "CursorExpiredError";
}

/** Writ answered `Client.require` with a deny. */
export class DeniedError extends Error {
  override name = "DeniedError";

  constructor(readonly deny: Deny) {
    const lacked = deny.undeclared_keys ? `, lacking ${deny.undeclared_keys.join(", ")}` : "";
    super(`access denied: ${deny.error?.code ?? deny.verdict}${lacked}`);
  }
}
