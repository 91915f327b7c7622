/** Mutations of the one URL: the proxy's configuration, its installer, and what a node does for the proxy's connections. */

import type { Mutation } from './mutation.ts';

export const proxyMutations: readonly Mutation[] = [
  {
    name: 'proxy-section-names',
    guarantee: 'a current HAProxy loads the file for machines with host names',
    file: 'src/cli/init/proxy-config.ts',
    find: '\nresolvers mini-dynamo-dns',
    replace: '\nresolvers mini-dynamo',
    tests: ['src/cli/init/proxy-files.test.ts'],
  },
  {
    name: 'proxy-keepalive',
    guarantee: 'the proxy sends TCP keepalives to the nodes',
    file: 'src/cli/init/proxy-config.ts',
    find: '  option srvtcpka\n',
    replace: '',
    tests: ['src/cli/init/proxy-files.test.ts'],
  },
];
