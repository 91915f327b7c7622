/**
 * HyperLogLog, which estimates the number of distinct elements. It uses Redis' byte format, so that `DUMP`, `RESTORE` and `GET` are
 * compatible.
 *
 * Each element is hashed, and 14 bits of the hash choose one of 16,384 registers. That register records the longest run of trailing zeros
 * seen in the remaining bits. See https://github.com/redis/redis/blob/7.0/src/hyperloglog.c
 */

import { CommandError } from '../protocol/reply.ts';

const registerCount = 2 ** 14;
/** The maximum value of a register: the longest possible run of zeros, plus one. */
const rankMax = 64 - 14 + 1;
const headerBytes = 16;
const denseBytes = headerBytes + (registerCount * 6) / 8;
/**
 * The maximum size of the sparse encoding, like `hll-sparse-max-bytes` in Redis. A larger HyperLogLog uses the dense encoding, with 6 bits
 * per register.
 */
const sparseBytesMax = 3_000;
/** The header flag that marks Redis' cached cardinality as stale. */
const staleCardinalityFlag = 0x80;
const murmurMultiplier = 0xc6a4a7935bd1e995n;

/** The value of each register: the longest run of zeros seen, plus one. A register is 0 if no element has hashed to it. */
export type Registers = Uint8Array;

/** Decodes the registers. Throws `CommandError` if the bytes are not a HyperLogLog. */
export function decodeRegisters(bytes: Uint8Array | undefined): Registers {
  if (bytes === undefined) return new Uint8Array(registerCount);
  const isSparse = bytes[4] === 1;
  const isValidLength = isSparse
    ? bytes.length >= headerBytes
    : bytes[4] === 0 && bytes.length === denseBytes;
  if (!isValidLength || Buffer.from(bytes.subarray(0, 4)).toString('latin1') !== 'HYLL') {
    throw new CommandError('WRONGTYPE Key is not a valid HyperLogLog string value.');
  }
  return isSparse ? decodeSparse(bytes) : decodeDense(bytes);
}

export function encodeRegisters(registers: Registers): Uint8Array {
  const body = encodeSparse(registers) ?? encodeDense(registers);
  const isSparse = body.length !== denseBytes - headerBytes;
  const header = Buffer.from(`HYLL${isSparse ? '\x01' : '\0'}`.padEnd(headerBytes, '\0'), 'latin1');
  header[headerBytes - 1] = staleCardinalityFlag;
  return Buffer.concat([header, body]);
}

/** Adds an element; returns whether a register changed. */
export function addElement(registers: Registers, element: Uint8Array): boolean {
  const hash = murmurHash64(element);
  const index = Number(hash & 0x3fffn);
  const rest = hash >> 14n;
  let rank = 1;
  while (rank < rankMax && ((rest >> BigInt(rank - 1)) & 1n) === 0n) rank++;
  if (rank <= (registers[index] ?? 0)) return false;
  registers[index] = rank;
  return true;
}

/** Estimates the number of distinct elements with Otmar Ertl's method (arXiv:1702.01284). The standard error is about 0.8%. */
export function estimateCardinality(registers: Registers): number {
  const histogram = new Array<number>(64).fill(0);
  for (const rank of registers) histogram[rank] = (histogram[rank] ?? 0) + 1;
  let sum = registerCount * tau(1 - (histogram[rankMax] ?? 0) / registerCount);
  for (let rank = rankMax - 1; rank >= 1; rank--) sum = (sum + (histogram[rank] ?? 0)) / 2;
  sum += registerCount * sigma((histogram[0] ?? 0) / registerCount);
  return Math.round((0.5 / Math.LN2) * registerCount * (registerCount / sum));
}

function sigma(fraction: number): number {
  if (fraction === 1) return Infinity;
  let [power, sum, previous, weight] = [fraction, fraction, -1, 1];
  while (sum !== previous) {
    power *= power;
    previous = sum;
    sum += power * weight;
    weight *= 2;
  }
  return sum;
}

function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0;
  let [root, sum, previous, weight] = [fraction, 1 - fraction, -1, 1];
  while (sum !== previous) {
    root = Math.sqrt(root);
    previous = sum;
    weight /= 2;
    sum -= (1 - root) ** 2 * weight;
  }
  return sum / 3;
}

function decodeDense(bytes: Uint8Array): Registers {
  return new Uint8Array(registerCount).map((_, index) => {
    const offset = headerBytes + ((index * 6) >>> 3);
    return (((bytes[offset] ?? 0) | ((bytes[offset + 1] ?? 0) << 8)) >>> ((index * 6) & 7)) & 63;
  });
}

function encodeDense(registers: Registers): Uint8Array {
  const body = new Uint8Array(denseBytes - headerBytes);
  for (const [index, rank] of registers.entries()) {
    const [offset, shifted] = [(index * 6) >>> 3, rank << ((index * 6) & 7)];
    body[offset] = (body[offset] ?? 0) | (shifted & 0xff);
    if (shifted > 0xff) body[offset + 1] = shifted >>> 8;
  }
  return body;
}

/**
 * Decodes the sparse encoding, which is a run-length encoding of the registers:
 *
 * - `00nnnnnn` or `01nnnnnn nnnnnnnn` stands for n + 1 registers that hold zero.
 * - `1vvvvvnn` stands for n + 1 registers that hold v + 1.
 */
function decodeSparse(bytes: Uint8Array): Registers {
  const registers = new Uint8Array(registerCount);
  let index = 0;
  for (let offset = headerBytes; offset < bytes.length; offset++) {
    const code = bytes[offset] ?? 0;
    if (code >= 0x80) {
      const length = (code & 3) + 1;
      registers.fill(((code >>> 2) & 31) + 1, index, index + length);
      index += length;
    } else if (code >= 0x40) {
      offset++;
      index += (((code & 63) << 8) | (bytes[offset] ?? 0)) + 1;
    } else {
      index += code + 1;
    }
  }
  if (index !== registerCount) throw new CommandError('INVALIDOBJ Corrupted HLL object detected');
  return registers;
}

/** Builds the sparse encoding. Returns undefined if a register's value exceeds 32, or the result would exceed `sparseBytesMax`. */
function encodeSparse(registers: Registers): Uint8Array | undefined {
  const body: number[] = [];
  for (let index = 0; index < registerCount;) {
    const rank = registers[index] ?? 0;
    if (rank > 32 || body.length > sparseBytesMax) return undefined;
    const lengthMax = rank === 0 ? registerCount : 4;
    let length = 1;
    while (length < lengthMax && registers[index + length] === rank) length++;
    index += length;
    if (rank > 0) body.push(0x80 | ((rank - 1) << 2) | (length - 1));
    else if (length > 64) body.push(0x40 | ((length - 1) >>> 8), (length - 1) & 0xff);
    else body.push(length - 1);
  }
  return headerBytes + body.length > sparseBytesMax ? undefined : Uint8Array.from(body);
}

/** MurmurHash64A, with the seed of Redis. */
function murmurHash64(element: Uint8Array): bigint {
  const view = new DataView(element.buffer, element.byteOffset, element.length);
  const alignedBytes = element.length - (element.length & 7);
  let hash = BigInt.asUintN(64, 0xadc83b19n ^ BigInt.asUintN(64, BigInt(element.length) * murmurMultiplier));
  for (let offset = 0; offset < alignedBytes; offset += 8) {
    const block = BigInt.asUintN(64, view.getBigUint64(offset, true) * murmurMultiplier);
    const mixed = BigInt.asUintN(64, (block ^ (block >> 47n)) * murmurMultiplier);
    hash = BigInt.asUintN(64, (hash ^ mixed) * murmurMultiplier);
  }
  if (alignedBytes < element.length) {
    let rest = 0n;
    for (let offset = element.length - 1; offset >= alignedBytes; offset--)
      rest = (rest << 8n) | BigInt(element[offset] ?? 0);
    hash = BigInt.asUintN(64, (hash ^ rest) * murmurMultiplier);
  }
  hash = BigInt.asUintN(64, (hash ^ (hash >> 47n)) * murmurMultiplier);
  return hash ^ (hash >> 47n);
}
