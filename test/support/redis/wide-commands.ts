/** Builds inline Redis commands on many keys. */

export function listKeys(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${name}:${index}`);
}

export function mset(keys: readonly string[], value: unknown): string {
  return `MSET ${keys.map((key) => `${key} ${String(value)}`).join(' ')}`;
}
