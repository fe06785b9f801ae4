/**
 * Turns the values of applications and database drivers into the values of condition keys.
 *
 * Only `null` and an empty list are absent. A reader returns `undefined` for an unknown value.
 */

import type { Facts, Keys, ScalarType, Value } from "./types.js";

/** `char` is text that PostgreSQL pads with spaces. */
export type ItemType = ScalarType | "char";
/** `json` is an array of strings that the driver has parsed, and `json_text` is its JSON text. */
export type FieldType = ItemType | `${ItemType}[]` | "json" | "json_text";

type Reader = (value: unknown) => Value | undefined;

const VALUE_BYTES_MAX = 2048;
const UUID = /^([\da-f]{8})(-?)([\da-f]{4})\2([\da-f]{4})\2([\da-f]{4})\2([\da-f]{12})$/i;
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d(?:\.\d+)?)?(Z|[+-]\d\d(?::\d\d)?)?)?$/;

export const READERS: Record<ItemType, Reader> = {
  text,
  enum: text,
  char: (value) => text(value)?.replace(/ +$/, ""),
  integer(value) {
    // A larger number has already lost digits.
    const isExact = typeof value === "bigint" || Number.isSafeInteger(value);
    const digits = matching(isExact ? String(value) : value, /^-?\d{1,19}$/);
    return digits && String(BigInt.asIntN(64, BigInt(digits))) === digits ? digits : undefined;
  },
  number(value) {
    const number = scalar(value);
    return typeof number === "number" ? number : matching(number, /^[+-]?\d+(\.\d+)?$/);
  },
  boolean(value) {
    if (value === true || value === 1 || value === 1n) return true;
    return value === false || value === 0 || value === 0n ? false : undefined;
  },
  uuid: (value) => matching(value, UUID)?.replace(UUID, "$1-$3-$4-$5-$6").toLowerCase(),
  time(value) {
    const [, date, minute = "00:00", second = ":00", zone = "Z"] =
      TIME.exec(text(scalar(value)) ?? "") ?? [];
    return date && `${date}T${minute}${second}${zone}${zone.length === 3 ? ":00" : ""}`;
  },
};

/** Returns the request with a `context` that JSON carries without loss. */
export function encoded(request: Keys & { context?: Facts }): Keys {
  if (!request.context) return request;
  // The entries of a `Map` or a promise would vanish.
  if (Symbol.toStringTag in request.context) throw new TypeError("the context is no plain object");
  const read = (value: unknown) => (Array.isArray(value) ? items(value, scalar) : scalar(value));
  const entries = Object.entries(request.context).map(
    ([key, value]) => [key, value === null ? [] : read(value)] as const,
  );
  const unreadable = entries.flatMap(([key, value]) => (value === undefined ? [key] : []));
  const unknown =
    unreadable.length > 0 ? unreadable.concat(request.unknown ?? []) : request.unknown;
  const fields = { context: Object.fromEntries(entries), unknown };
  return { ...request, ...fields };
}

/** Returns a row's field as a plan's SQL reads its column. */
export function readField(type: FieldType, value: unknown): Value[] | undefined {
  if (value === null) return [];
  if (type === "json_text") return readField("json", parsed(value));
  if (type === "json") return items(value, text);
  return items(type.endsWith("[]") ? value : [value], READERS[type.replace("[]", "") as ItemType]);
}

export function parsed(json: unknown): unknown {
  try {
    return typeof json === "string" ? JSON.parse(json) : undefined;
  } catch {
    return undefined;
  }
}

function items(list: unknown, read: Reader): Value[] | undefined {
  if (!Array.isArray(list)) return undefined;
  const values = Array.from<unknown>(list).filter((item) => item !== null).map(read);
  return values.every((value) => value !== undefined) ? values : undefined;
}

function scalar(given: unknown): Value | undefined {
  // `Date` and decimal classes have this method.
  const hasJson = typeof (given as { toJSON?: unknown } | undefined)?.toJSON === "function";
  const value = hasJson ? (given as { toJSON(): unknown }).toJSON() : given;
  if (typeof value === "bigint") return String(value);
  if (typeof value === "number") return Number.isFinite(value) ? value : undefined;
  return typeof value === "string" || typeof value === "boolean" ? value : undefined;
}

/** A node would refuse a whole batch for one longer value. */
function text(value: unknown): string | undefined {
  const fits = typeof value === "string" && Buffer.byteLength(value) <= VALUE_BYTES_MAX;
  return fits ? value : undefined;
}

function matching(value: unknown, pattern: RegExp): string | undefined {
  return pattern.exec(text(value) ?? "")?.[0];
}
