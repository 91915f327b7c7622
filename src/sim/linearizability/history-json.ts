/**
 * Exports a history as JSON for external linearizability checkers, such as Porcupine.
 *
 *   { "format": "mini-dynamo-history", "version": 1, "operations": [
 *     { "id": 7, "client": 2, "node": "n1", "key": "key-0",
 *       "call": 1200, "return": 1950,                       microseconds since the run began; null if there was no reply
 *       "input":  { "kind": "put", "value": "7", "context": null },
 *       "output": { "kind": "stored", "dot": "1893456000001-0-n1.k3f9xa" } }, … ] }
 *
 * Inputs are `get`, `put` and `delete`. Outputs are `stored`, `unknown`, `refused`, `found` (with value and dot), `missing` (with the
 * tombstone's dot, or null), `unavailable`, `lost` and `not-sent`. A value is represented by the id of the put that
 * wrote it.
 *
 * A write with the output `unknown` or `lost` may have taken effect, or may do so later. A write with the output `refused` or `not-sent`
 * never takes effect. External checkers require that a client's operations never overlap, so a client is not reused after a write that may
 * still take effect.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation } from '../clients/history.ts';
import { parseWriterId } from '../clients/unique-value.ts';

/** Serialises a history with one line per operation. The output is deterministic. */
export function formatHistoryJson(operations: readonly Operation[]): string {
  const clientByOperation = assignClients(operations);
  const lines = operations.map((operation) =>
    JSON.stringify({
      id: operation.id,
      client: clientByOperation.get(operation.id),
      node: operation.node,
      key: operation.key,
      call: operation.startMicros,
      return: operation.end?.micros ?? null,
      input: formatInput(operation),
      output: formatOutput(operation),
    }),
  );
  return `{"format":"mini-dynamo-history","version":1,"operations":[\n${lines.join(',\n')}\n]}\n`;
}

/** Assigns client numbers: each operation goes to the first client that is idle when the operation starts. */
function assignClients(operations: readonly Operation[]): Map<number, number> {
  const idleSinceMicros: number[] = [];
  const clientByOperation = new Map<number, number>();
  for (const operation of operations) {
    const idleIndex = idleSinceMicros.findIndex((micros) => micros < operation.startMicros);
    const client = idleIndex < 0 ? idleSinceMicros.length : idleIndex;
    idleSinceMicros[client] = mayStillTakeEffect(operation)
      ? Number.POSITIVE_INFINITY
      : (operation.end?.micros ?? Number.POSITIVE_INFINITY);
    clientByOperation.set(operation.id, client);
  }
  return clientByOperation;
}

function mayStillTakeEffect(operation: Operation): boolean {
  const kind = operation.end?.outcome.kind;
  return isWrite(operation) && (kind === 'unknown' || kind === 'lost');
}

function formatInput(operation: Operation): Readonly<Record<string, string | null>> {
  if (operation.kind === 'get') return { kind: 'get' };
  const context = operation.context === undefined ? null : formatDot(operation.context);
  if (operation.kind === 'delete') return { kind: 'delete', context };
  return { kind: 'put', value: String(operation.id), context };
}

function formatOutput(operation: Operation): Readonly<Record<string, string | null>> | null {
  const outcome = operation.end?.outcome;
  if (outcome === undefined) return null;
  switch (outcome.kind) {
    case 'stored':
    case 'unknown':
      return { kind: outcome.kind, dot: formatDot(outcome.dot) };
    case 'found': {
      const { value, dot } = outcome.version;
      const writerId = parseWriterId(value);
      return { kind: 'found', value: writerId === undefined ? null : String(writerId), dot: formatDot(dot) };
    }
    case 'missing':
      return {
        kind: 'missing',
        dot: outcome.fingerprint === undefined ? null : formatDot(outcome.fingerprint.dot),
      };
    case 'refused':
    case 'unavailable':
      return { kind: outcome.kind, code: outcome.code };
    default:
      return { kind: outcome.kind };
  }
}
