/** A client for Writ's authorization checks. `writ-client/express` has the middleware. */

export { Client } from "./client.js";
export {
  CursorExpiredError,
  DeniedError,
  RefusedError,
  TokenRefusedError,
  UnavailableError,
  WritError,
} from "./errors.js";
export type { FieldType, ItemType } from "./facts.js";
export { Resource } from "./resource.js";
export type { Caller, Column, Declaration, RelatedList, Write } from "./resource.js";
export type * from "./types.js";
