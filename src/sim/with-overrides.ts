/** Wraps a store, or a node's API, so that some of its methods are overridden and all others are delegated. */

export function withOverrides<Store extends object>(store: Store, overrides: NoInfer<Partial<Store>>): Store {
  const bound = new Map<string | symbol, unknown>();
  return new Proxy(store, {
    get: (_store, name) => {
      const cached = (Reflect.get(overrides, name) as unknown) ?? bound.get(name);
      if (cached !== undefined) return cached;
      const member: unknown = Reflect.get(store, name, store);
      if (typeof member !== 'function') return member;
      // The store's private fields need the store itself as `this`.
      const method: unknown = member.bind(store);
      bound.set(name, method);
      return method;
    },
  });
}
