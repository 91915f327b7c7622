/**
 * The atomic update commands of stories (scripted failure scenarios): `add`, `cas` and `lock`. Each runs by consensus among the key's
 * replicas, like a request from a real client.
 */

import { StoreError } from '../../core/errors.ts';
import { ttlStartMs, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { Mutation, CurrentValue } from '../../replica/requests/api/update-request.ts';

/** Computes the update and the reply from the key's current value. */
export type AtomicCommand = (
  held: string | undefined,
  time: TimeBounds,
) => { readonly mutation: Mutation; readonly result: string };

/** The time to live of a lock. Locks expire because their holder may die. */
const lockMs = 10_000;

const keep: Mutation = { kind: 'keep' };

/** Adds to a number, unless the result would be below `least`. */
export function adding(by: number, least: number | undefined): AtomicCommand {
  return (held = '0') => {
    const sum = Number(held) + by;
    if (!Number.isSafeInteger(sum)) throw new StoreError('NOT_A_NUMBER', `${held} is not an integer`);
    if (least !== undefined && sum < least)
      return { mutation: keep, result: `refused: the result would be ${sum}` };
    return { mutation: put(String(sum)), result: String(sum) };
  };
}

/** Compare-and-set: writes a value if the key holds the expected value. */
export function replacing(expected: string, value: string): AtomicCommand {
  return (held) =>
    held === expected
      ? { mutation: put(value), result: 'stored' }
      : { mutation: keep, result: `refused: the key holds ${held ?? 'nothing'}` };
}

/** Acquires a lock, unless another client holds it. */
export function locking(holder: string): AtomicCommand {
  return (held, time) =>
    held === undefined || held === holder
      ? { mutation: put(holder, ttlStartMs(time) + lockMs), result: `${holder} holds the lock` }
      : { mutation: keep, result: `refused: ${held} holds the lock` };
}

/** Runs a command as an atomic update. Resolves to the reply for its client. */
export async function agree(api: NodeApi, key: Uint8Array, command: AtomicCommand): Promise<string> {
  const outcome = await api.update({
    key,
    decide: (held, time) => command(textOf(held), time),
  });
  switch (outcome.kind) {
    case 'done':
      return outcome.result;
    case 'repeated':
      throw new StoreError('INTERNAL', 'a story command must not be sent twice');
    case 'unknown':
      return `unknown, ${outcome.code}: ${outcome.message}`;
    case 'refused':
      return `refused, ${outcome.code}: ${outcome.message}`;
  }
}

function put(text: string, expiresAtMs = 0): Mutation {
  return { kind: 'put', value: new TextEncoder().encode(text), expiresAtMs };
}

function textOf(held: CurrentValue | undefined): string | undefined {
  return held === undefined ? undefined : new TextDecoder().decode(held.value);
}
