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
  {
    name: 'proxy-names-itself',
    guarantee: 'the nodes can recognise the proxy from init',
    file: 'src/cli/init/proxy-config.ts',
    find: '  default-server alpn ${proxyProtocolName}\n',
    replace: '',
    tests: ['test/e2e/proxy-failover.test.ts'],
  },
  {
    name: 'proxy-recognised-by-extension',
    guarantee: 'a host name does not make a client count as the proxy',
    file: 'src/platform/tls/proxy-hello.ts',
    find: 'includes(extension)',
    replace: 'includes(proxyProtocolName)',
    tests: ['src/platform/tls/client-tls.test.ts'],
  },
  {
    name: 'proxy-hides-map',
    guarantee: 'a client that detects clusters stays on the proxy',
    file: 'src/frontends/redis/cluster/cluster-commands.ts',
    find: ' || wouldBypassProxy(session, args)',
    replace: '',
    tests: ['src/frontends/redis/cluster/cluster-clients.test.ts'],
  },
  {
    name: 'proxy-keeps-remapping-clients',
    guarantee: 'a cluster-mode client that maps every address to the proxy gets the map',
    file: 'src/frontends/redis/cluster/cluster-commands.ts',
    find: 'clusterDetection.libraries.test(libraryName) &&',
    replace: '',
    tests: ['src/frontends/redis/cluster/cluster-clients.test.ts'],
  },
  {
    name: 'proxy-lists-all-slots',
    guarantee: 'a listing through the proxy omits no keys',
    file: 'src/frontends/redis/cluster/cluster-clients.ts',
    find: 'if (session.isProxied) return false;',
    replace: '',
    tests: ['src/frontends/redis/cluster/cluster-clients.test.ts'],
  },
];
