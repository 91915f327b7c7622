/** Wraps a store, or a node's API, so that some of its methods are overridden and all others are delegated. */

export function storeWith<Store extends object>(store: Store, replaced: NoInfer<Partial<Store>>): Store {
  const bound = new Map<string | symbol, unknown>();
  return new Proxy(store, {
    get: (_store, name) => {
      const known = (Reflect.get(replaced, name) as unknown) ?? bound.get(name);
      if (known !== undefined) return known;
      const own: unknown = Reflect.get(store, name, store);
      if (typeof own !== 'function') return own;
      // The store's private fields need the store itself as `this`.
      const method: unknown = own.bind(store);
      bound.set(name, method);
      return method;
    },
  });
}
