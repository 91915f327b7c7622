/** A value or a `Promise` of it. Code that already has the value returns it directly, which saves an allocation and a microtask. */
import { isError } from '../errors.ts';

export type MaybePromise<Value> = Value | Promise<Value>;

/** Calls `ask`, and turns a synchronous exception into a rejected promise. */
export function rejecting<Value>(ask: () => Promise<Value>): Promise<Value>;
export function rejecting<Value>(ask: () => MaybePromise<Value>): MaybePromise<Value>;
export function rejecting<Value>(ask: () => MaybePromise<Value>): MaybePromise<Value> {
  try {
    return ask();
  } catch (error) {
    return rejection(error);
  }
}

/** A promise that is rejected with this error. */
export function rejection(error: unknown): Promise<never> {
  return Promise.reject(isError(error) ? error : new Error(String(error)));
}
