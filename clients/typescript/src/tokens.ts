/**
 * The consistency tokens that a client carries.
 *
 * An answer covers every answer that the client returned before the call began. A reply's token
 * replaces the tokens of its request, so the client holds at most one token per concurrent call.
 * Likewise, a batch of changes replaces the token of the batch before it, so the client holds at
 * most one token per consumer.
 */

import { TokenRefusedError } from "./errors.js";
import type { ChangeBatch, Freshness } from "./types.js";

/** A node's limit for the tokens of one request. */
const TOKENS_CHARS_MAX = 8192;

type Send<T> = (tokens: string) => Promise<T>;

export class Tokens {
  /** Each token, with the cursor of the consumer that brought it. */
  readonly #held = new Map<string, string | null>();

  /** Returns an answer that covers the held tokens and the caller's `token`. */
  async carry<T extends Freshness>(token: string | undefined, send: Send<T>): Promise<T> {
    const held = [...this.#held.keys()];
    try {
      const answer = await covering(token ? [...held, token] : held, send);
      this.#drop(held);
      this.#held.set(answer.consistency_token, null);
      return answer;
    } catch (error) {
      if (!(error instanceof TokenRefusedError)) throw error;
      // A bad token from the caller must not make the client forget its own.
      if (!token || (held.length > 0 && (await isRefused(held, send)))) this.#drop(held);
      throw error;
    }
  }

  /** Adds the token of a batch's last event, which covers all earlier events of its consumer. */
  follow(after: string, batch: ChangeBatch): void {
    const earlier = [...this.#held.keys()].filter((token) => this.#held.get(token) === after);
    const last = batch.events.at(-1);
    this.#drop(earlier);
    for (const token of last ? [last.token] : earlier) this.#held.set(token, batch.cursor);
  }

  #drop(tokens: string[]): void {
    for (const token of tokens) this.#held.delete(token);
  }
}

/** Returns an answer that covers all tokens. If they need several requests, the last counts. */
async function covering<T extends Freshness>(tokens: string[], send: Send<T>): Promise<T> {
  let size = -1;
  const fitting = tokens.filter((token, index) => {
    size += 1 + token.length;
    return index < 2 || size <= TOKENS_CHARS_MAX;
  });
  const answer = await send(fitting.join(","));
  const rest = tokens.slice(fitting.length);
  return rest.length === 0 ? answer : covering([answer.consistency_token, ...rest], send);
}

async function isRefused(tokens: string[], send: Send<Freshness>): Promise<boolean> {
  try {
    await covering(tokens, send);
    return false;
  } catch (error) {
    if (error instanceof TokenRefusedError) return true;
    throw error;
  }
}
