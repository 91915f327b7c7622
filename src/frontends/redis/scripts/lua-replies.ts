/**
 * Converts between command replies and Lua values, following the rules of Redis:
 * https://redis.io/docs/latest/develop/programmability/lua-api/#data-type-conversion
 */

import { doubleText } from '../numbers.ts';
import { arrayReply, type ProtocolVersion, type Reply } from '../reply.ts';
import type { LuaStack } from './lua-stack.ts';
import type { WholeNumber } from '../../values/whole-number.ts';

/** Pushes a reply as a Lua value. `protocol` is 3 if the script has selected RESP3 with `redis.setresp`. */
export function pushReply(stack: LuaStack, reply: Reply, protocol: ProtocolVersion): void {
  const isNew = protocol === 3;
  switch (reply.kind) {
    case 'integer':
      return stack.push(Number(reply.value));
    case 'double':
      if (!isNew) return stack.push(reply.text ?? doubleText(reply.value));
      return pushField(stack, 'double', () => stack.push(reply.value));
    case 'bulk':
    case 'encoded':
      return stack.push(reply.value);
    case 'found':
      return stack.push(reply.version.value);
    case 'text':
      return stack.push(reply.encoding === 'latin1' ? reply.text : Buffer.from(reply.text));
    case 'boolean':
      return stack.push(isNew ? reply.value : Number(reply.value));
    case 'big-number':
      if (!isNew) return stack.push(reply.text);
      return pushField(stack, 'big_number', () => stack.push(reply.text));
    case 'null':
    case 'null-array':
      return stack.push(isNew ? undefined : false);
    case 'simple':
      return pushField(stack, 'ok', () => stack.push(Buffer.from(reply.text)));
    case 'error':
      return pushField(stack, 'err', () => stack.push(Buffer.from(reply.text, reply.encoding)));
    case 'verbatim':
      if (!isNew) return stack.push(Buffer.from(reply.text));
      return pushField(stack, 'verbatim_string', () => {
        pushField(stack, 'string', () => stack.push(Buffer.from(reply.text)));
        stack.push('format');
        stack.push('txt');
        stack.set(-3);
      });
    case 'array':
    case 'push':
      return pushList(stack, reply.items, protocol);
    case 'several':
      return pushList(stack, reply.replies, protocol);
    case 'set':
      if (!isNew) return pushList(stack, reply.items, protocol);
      return pushField(stack, 'set', () => {
        stack.pushTable();
        for (const item of reply.items) {
          pushReply(stack, item, protocol);
          stack.push(true);
          stack.set(-3);
        }
      });
    case 'pairs':
      return pushList(stack, isNew ? reply.entries.map(arrayReply) : reply.entries.flat(), protocol);
    case 'nested-map':
    case 'map':
      if (!isNew) {
        const items = reply.kind === 'map' ? reply.entries.flat() : reply.entries.map(arrayReply);
        return pushList(stack, items, protocol);
      }
      return pushField(stack, 'map', () => {
        stack.pushTable();
        for (const [name, value] of reply.entries) {
          pushReply(stack, name, protocol);
          pushReply(stack, value, protocol);
          stack.set(-3);
        }
      });
  }
}

/**
 * Pops the top value and converts it to a reply. Throws `LuaError` for tables that are nested too deeply. A Lua boolean becomes a boolean
 * reply only if the script has selected RESP3.
 */
export function popReply(stack: LuaStack, protocol: ProtocolVersion): Reply {
  const reply = replyOnTop(stack, protocol);
  stack.pop();
  return reply;
}

/** Pushes a table with a single field. The `pushValue` callback must push the field's value. */
function pushField(stack: LuaStack, name: string, pushValue: () => void): void {
  stack.pushTable();
  stack.push(name);
  pushValue();
  stack.set(-3);
}

function pushList(stack: LuaStack, items: readonly Reply[], protocol: ProtocolVersion): void {
  stack.pushTable(items.length);
  for (const [index, item] of items.entries()) {
    pushReply(stack, item, protocol);
    stack.setItem(-2, index + 1);
  }
}

function replyOnTop(stack: LuaStack, protocol: ProtocolVersion): Reply {
  switch (stack.typeAt(-1)) {
    case 'string':
      return { kind: 'bulk', value: stack.bytesAt(-1) };
    case 'number': {
      const value = stack.numberAt(-1);
      return { kind: 'integer', value: Number.isSafeInteger(value) ? value + 0 : wholeOf(value) };
    }
    case 'boolean':
      if (protocol === 3) return { kind: 'boolean', value: stack.booleanAt(-1) };
      return stack.booleanAt(-1) ? { kind: 'integer', value: 1 } : { kind: 'null' };
    case 'table':
      return replyOfTable(stack, protocol);
    default:
      return { kind: 'null' };
  }
}

/** Truncates a number to an integer. A number outside the signed 64-bit range becomes -2^63, as in C. */
function wholeOf(value: number): WholeNumber {
  if (Number.isSafeInteger(Math.trunc(value))) return Math.trunc(value) + 0;
  return Math.abs(value) < 2 ** 63 ? BigInt(value) : -(2n ** 63n);
}

function replyOfTable(stack: LuaStack, protocol: ProtocolVersion): Reply {
  stack.reserve();
  const error = fieldOf(stack, 'err', 'string', () => stack.textAt(-1));
  if (error !== undefined) return { kind: 'error', text: error, encoding: 'latin1' };
  const status = fieldOf(stack, 'ok', 'string', () => stack.bytesAt(-1).toString());
  if (status !== undefined) return { kind: 'simple', text: status };
  const double = fieldOf(stack, 'double', 'number', () => stack.numberAt(-1));
  if (double !== undefined) return { kind: 'double', value: double };
  const bigNumber = fieldOf(stack, 'big_number', 'string', () => stack.textAt(-1));
  if (bigNumber !== undefined) return { kind: 'big-number', text: bigNumber };
  const verbatim = fieldOf(stack, 'verbatim_string', 'table', () =>
    fieldOf(stack, 'string', 'string', () => stack.bytesAt(-1).toString()),
  );
  if (verbatim !== undefined) return { kind: 'verbatim', text: verbatim };
  const entries = fieldOf(stack, 'map', 'table', () => entriesOnTop(stack, protocol));
  if (entries !== undefined) return { kind: 'map', entries };
  const members = fieldOf(stack, 'set', 'table', () => entriesOnTop(stack, protocol).map(([name]) => name));
  if (members !== undefined) return { kind: 'set', items: members };

  // The first nil ends an array.
  const items: Reply[] = [];
  for (;;) {
    stack.getItem(-1, items.length + 1);
    if (stack.typeAt(-1) === 'nil') break;
    items.push(popReply(stack, protocol));
  }
  stack.pop();
  return { kind: 'array', items };
}

/** Reads a field of the table on top of the stack. Returns undefined unless the field has the given type. */
function fieldOf<Value>(
  stack: LuaStack,
  name: string,
  type: 'string' | 'number' | 'table',
  read: () => Value,
): Value | undefined {
  stack.push(name);
  stack.get(-2);
  const value = stack.typeAt(-1) === type ? read() : undefined;
  stack.pop();
  return value;
}

function entriesOnTop(stack: LuaStack, protocol: ProtocolVersion): (readonly [Reply, Reply])[] {
  stack.reserve();
  const entries: (readonly [Reply, Reply])[] = [];
  stack.push(undefined);
  while (stack.next(-2)) {
    const value = popReply(stack, protocol);
    entries.push([replyOnTop(stack, protocol), value]);
  }
  return entries;
}
