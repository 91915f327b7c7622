/**
 * The atomic update commands of stories: `add`, `cas`, `lock` and `transfer`. Each runs by consensus among the
 * replicas, like a request from a real client.
 */

import { StoreError } from '../../core/errors.ts';
import { ttlStartMs, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { Mutation, CurrentValue, UpdateOutcome } from '../../node/requests/api/update-request.ts';

/** Computes the update and the reply from the key's current value. */
export type AtomicCommand = (
  current: string | undefined,
  time: TimeBounds,
) => { readonly mutation: Mutation; readonly result: string };

/** The time to live of a lock. Locks expire because their holder may die. */
const lockTtlMs = 10_000;

const noChange: Mutation = { kind: 'keep' };

/** Adds to a number, unless the result would be below `minimum`. */
export function addCommand(increment: number, minimum: number | undefined): AtomicCommand {
  return (current = '0') => {
    const sum = addTo(current, increment);
    if (minimum !== undefined && sum < minimum)
      return { mutation: noChange, result: `refused: the result would be ${sum}` };
    return { mutation: putMutation(String(sum)), result: String(sum) };
  };
}

/** Compare-and-set: writes a value if the key holds the expected value. */
export function casCommand(expected: string, value: string): AtomicCommand {
  return (current) =>
    current === expected
      ? { mutation: putMutation(value), result: 'stored' }
      : { mutation: noChange, result: `refused: the key holds ${current ?? 'nothing'}` };
}

/** Acquires a lock, unless another client holds it. */
export function lockCommand(holder: string): AtomicCommand {
  return (current, time) =>
    current === undefined || current === holder
      ? { mutation: putMutation(holder, ttlStartMs(time) + lockTtlMs), result: `${holder} holds the lock` }
      : { mutation: noChange, result: `refused: ${current} holds the lock` };
}

/** Runs a command as an atomic update. Resolves to the reply for its client. */
export async function runAtomicCommand(
  api: NodeApi,
  key: Uint8Array,
  command: AtomicCommand,
): Promise<string> {
  const outcome = await api.update({
    key,
    decide: (current, time) => command(decodeValue(current), time),
  });
  return describeOutcome(outcome);
}

/** Moves an amount from one key to another, in one transaction. Resolves to the reply for its client. */
export async function runTransfer(
  api: NodeApi,
  { from, to, amount }: { readonly from: Uint8Array; readonly to: Uint8Array; readonly amount: number },
): Promise<string> {
  const outcome = await api.updateKeys({
    key: from,
    keys: [to],
    decide: (values) => {
      const fromBalance = addTo(decodeValue(values(from)) ?? '0', -amount);
      const toBalance = addTo(decodeValue(values(to)) ?? '0', amount);
      const mutations = [
        { key: from, mutation: putMutation(String(fromBalance)) },
        { key: to, mutation: putMutation(String(toBalance)) },
      ];
      return { mutations, result: `${fromBalance} and ${toBalance}` };
    },
  });
  return describeOutcome(outcome);
}

function addTo(current: string, increment: number): number {
  const sum = Number(current) + increment;
  if (!Number.isSafeInteger(sum)) throw new StoreError('NOT_A_NUMBER', `${current} is not an integer`);
  return sum;
}

function describeOutcome(outcome: UpdateOutcome<string>): string {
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

function putMutation(text: string, expiresAtMs = 0): Mutation {
  return { kind: 'put', value: new TextEncoder().encode(text), expiresAtMs };
}

function decodeValue(current: CurrentValue | undefined): string | undefined {
  return current === undefined ? undefined : new TextDecoder().decode(current.value);
}
