/**
 * Relays TCP connections between loopback ports, and delays each direction. Unlike netem, it needs neither root nor a kernel module.
 *
 *     node delay-relay.ts ONE-WAY-MS LISTEN-PORT:TARGET-PORT...
 */

import { connect, createServer, type Socket } from 'node:net';

const host = '127.0.0.1';
const [oneWayMs, ...routes] = process.argv.slice(2);

for (const route of routes) {
  const [port = 0, targetPort = 0] = route.split(':').map(Number);
  createServer({ noDelay: true }, (incoming) => {
    const outgoing = connect({ host, port: targetPort, noDelay: true });
    forward({ from: incoming, to: outgoing });
    forward({ from: outgoing, to: incoming });
  }).listen(port, host);
}

/** Timers of one duration fire in the order of their start, so the bytes keep their order. */
function forward({ from, to }: Readonly<Record<'from' | 'to', Socket>>): void {
  const later = (action: () => unknown): unknown => setTimeout(action, Number(oneWayMs));
  from.on('data', (chunk) => later(() => to.write(chunk)));
  from.on('close', () => later(() => to.end()));
  from.on('error', () => to.destroy());
}
