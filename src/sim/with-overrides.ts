/** Wraps a store, or a node's API, so that some of its methods are overridden and all others are delegated. */

import type { MaybePromise } from '../core/async/maybe-promise.ts';

export function withOverrides<Target extends object>(
  target: Target,
  overrides: NoInfer<Partial<Target>>,
): Target {
  const boundMethods = new Map<string | symbol, unknown>();
  return new Proxy(target, {
    get: (_target, name) => {
      const cached = (Reflect.get(overrides, name) as unknown) ?? boundMethods.get(name);
      if (cached !== undefined) return cached;
      const member: unknown = Reflect.get(target, name, target);
      if (typeof member !== 'function') return member;
      // The store's private fields need the store itself as `this`.
      const method: unknown = member.bind(target);
      boundMethods.set(name, method);
      return method;
    },
  });
}

/**
 * Passes a result to `report`, and returns the original promise rather than a chained one. So reporting adds no microtasks to the caller's
 * path, and does not change the order of events in the run.
 */
export function tap<Result extends MaybePromise<unknown>>(
  result: Result,
  report: (value: Awaited<Result>) => void,
): Result {
  if (result instanceof Promise) void result.then(report, () => undefined);
  else report(result as Awaited<Result>);
  return result;
}
