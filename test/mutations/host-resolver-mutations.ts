/** Mutations of the look-ups of peers' host names. */

import type { Mutation } from './mutation.ts';

const file = 'src/platform/network/host-resolver.ts';
const tests = ['src/platform/network/host-resolver.test.ts'];

export const hostResolverMutations: readonly Mutation[] = [
  {
    name: 'one-lookup-for-each-name',
    guarantee: 'the look-ups of a silent name do not queue up',
    file,
    find: 'name.inFlight ?? this.#startLookup(name, hints)',
    replace: 'this.#startLookup(name, hints)',
    tests,
  },
  {
    name: 'slow-lookup-dials-known-address',
    guarantee: 'a slow look-up does not hold up a connection to a known address',
    file,
    find: 'name.addresses.length === 0',
    replace: 'name.addresses.length >= 0',
    tests,
  },
  {
    name: 'failed-lookup-keeps-addresses',
    guarantee: 'only a name that does not exist loses its addresses',
    file,
    find: "code === 'ENOTFOUND' && !name.isSilent",
    replace: 'true',
    tests,
  },
  {
    name: 'silent-names-take-turns',
    guarantee: 'silent names leave a thread for the names that resolve',
    file,
    find: 'if (name.isSilent) this.#silentQueue',
    replace: 'if (false) this.#silentQueue',
    tests,
  },
];
