/**
 * Steps of stories that depend on the held value: `add`, `cas` and `lock`. The owners of the key agree on each of them, as on
 * requests of clients.
 */

import { StoreError } from '../../core/errors.ts';
import { ttlStartMs, type TimeBounds } from '../../core/time-bounds.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { Change, HeldValue } from '../../replica/requests/change-request.ts';

/** Decides on the change of the held value, and on the answer. */
export type AgreedStep = (
  held: string | undefined,
  time: TimeBounds,
) => { readonly change: Change; readonly answer: string };

/** A lock ends by itself, since its holder may die. */
const lockMs = 10_000;

const keep: Change = { kind: 'keep' };

/** Adds to a number, unless the result would be below `least`. */
export function adding(by: number, least: number | undefined): AgreedStep {
  return (held = '0') => {
    const sum = Number(held) + by;
    if (!Number.isSafeInteger(sum)) throw new StoreError('NOT_A_NUMBER', `${held} is no whole number`);
    if (least !== undefined && sum < least) return { change: keep, answer: `refused: ${sum} would be left` };
    return { change: put(String(sum)), answer: String(sum) };
  };
}

/** Writes a value if the key holds the expected one (compare and set). */
export function replacing(expected: string, value: string): AgreedStep {
  return (held) =>
    held === expected
      ? { change: put(value), answer: 'stored' }
      : { change: keep, answer: `refused: there is ${held ?? 'nothing'}` };
}

/** Takes a lock, unless another holder has it. */
export function locking(holder: string): AgreedStep {
  return (held, time) =>
    held === undefined || held === holder
      ? { change: put(holder, ttlStartMs(time) + lockMs), answer: `${holder} has it` }
      : { change: keep, answer: `refused: ${held} has it` };
}

/** Plays a step by agreement of the owners. Resolves to the answer for its client. */
export async function agree(api: NodeApi, key: Uint8Array, step: AgreedStep): Promise<string> {
  const outcome = await api.change({
    key,
    decide: (held, time) => step(textOf(held), time),
  });
  switch (outcome.kind) {
    case 'done':
      return outcome.answer;
    case 'repeated':
      throw new StoreError('INTERNAL', 'no step of a story is sent twice');
    case 'unknown':
      return `unknown, ${outcome.code}: ${outcome.message}`;
    case 'refused':
      return `refused, ${outcome.code}: ${outcome.message}`;
  }
}

function put(text: string, expiresAtMs = 0): Change {
  return { kind: 'put', value: new TextEncoder().encode(text), expiresAtMs };
}

function textOf(held: HeldValue | undefined): string | undefined {
  return held === undefined ? undefined : new TextDecoder().decode(held.value);
}
