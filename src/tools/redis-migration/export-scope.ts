/** How a rollback empties a scope (key-scope.ts) in Redis. */

import type { KeyScope } from './key-scope.ts';
import { encodeCommand } from './resp.ts';

/**
 * Deletes the keys of a database that match a pattern, or all if the pattern is empty. It is a script, so that nothing is deleted in another
 * database if the server refuses the `SELECT`. Where `FLUSHDB` is disabled or not permitted, it deletes key by key, as for a prefix.
 */
const emptyingScript = `redis.call('SELECT', ARGV[1])
if ARGV[2] == '' then
  local reply = redis.pcall('FLUSHDB', 'ASYNC')
  local reason = reply.err or ''
  if not (reason:find('Unknown') or reason:find('ACL') or reason:find('The user')) then return reply end
  ARGV[2] = '*'
end
local cursor = '0'
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[2], 'COUNT', 1000)
  cursor = page[1]
  for _, key in ipairs(page[2]) do redis.call('UNLINK', key) end
until cursor == '0'`;

/** The commands that delete all keys of the scope on a Redis server, and no others. */
export function encodeEmptying(scope: KeyScope): Uint8Array {
  if (scope.isWhole) return encodeCommand(['FLUSHALL']);
  return Buffer.concat(
    scope.parts.map(({ database, prefix }) => {
      const pattern = prefix.length === 0 ? '' : `${String(prefix).replaceAll(/[\\*?[\]]/g, '\\$&')}*`;
      return encodeCommand([
        'EVAL',
        emptyingScript,
        '0',
        String(scope.toServerDatabase(database)),
        Buffer.from(pattern),
      ]);
    }),
  );
}
