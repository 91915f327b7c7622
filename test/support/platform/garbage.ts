import { createHash } from 'node:crypto';

/** Bytes that look random, and are the same in every run. Each length gives other bytes. */
export function garbage(length: number): Buffer {
  return createHash('shake128', { outputLength: length }).update(String(length)).digest();
}
