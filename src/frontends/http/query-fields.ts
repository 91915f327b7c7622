/** The parameters of a query as bytes, since keys need not be text. */

import { badRequest } from '../../core/errors.ts';
import { percentDecode } from './kv/key-path.ts';

/** Throws `BAD_REQUEST` for a parameter that is not one of `names`, or is repeated. */
export function queryFields<Name extends string>(
  query: string,
  names: readonly Name[],
): Partial<Readonly<Record<Name, Uint8Array>>> {
  const fields: Partial<Record<Name, Uint8Array>> = {};
  for (const part of query.split('&')) {
    if (part === '') continue;
    const equals = part.indexOf('=');
    const name = names.find((known) => known === part.slice(0, Math.max(equals, 0)));
    if (name === undefined || fields[name] !== undefined)
      throw badRequest(
        `"${part.slice(0, 64)}" is not understood; allowed are ${names.join(', ')}, each once`,
      );
    // Forms and most libraries encode a space as a plus.
    fields[name] = percentDecode(part.slice(equals + 1).replaceAll('+', ' '));
  }
  return fields;
}
