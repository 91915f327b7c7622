/** A value or a `Promise` of it. Code that already has the value returns it directly, which saves an allocation and a microtask. */
import { isError } from '../errors.ts';

export type MaybePromise<Value> = Value | Promise<Value>;

/** Calls `call`, and turns a synchronous exception into a rejected promise. */
export function tryAsync<Value>(call: () => Promise<Value>): Promise<Value>;
export function tryAsync<Value>(call: () => MaybePromise<Value>): MaybePromise<Value>;
export function tryAsync<Value>(call: () => MaybePromise<Value>): MaybePromise<Value> {
  try {
    return call();
  } catch (error) {
    return rejectWith(error);
  }
}

export function rejectWith(error: unknown): Promise<never> {
  return Promise.reject(isError(error) ? error : new Error(String(error)));
}
