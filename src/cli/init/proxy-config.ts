/**
 * The HAProxy configuration that gives applications one plaintext URL on their own machine (`docs/operations/one-url.md`).
 *
 * Two checks have separate jobs. `/ready?keys=most` decides which nodes may have connections, and is the only one that closes any.
 * `SENTINEL MASTER` steers new connections, so that they join the old ones after a node has returned. The master is not required: a proxy
 * that cannot reach it still serves.
 *
 * No two sections may share a name, even if they are of different kinds: HAProxy refuses that from version 3.3 on.
 *
 * The last line is a checksum of the others, by which `init` tells its own file from an edited one.
 */

import { createHash } from 'node:crypto';
import { isIP } from 'node:net';

import { proxyProtocolName } from '../../platform/tls/proxy-hello.ts';
import { formatAddress } from '../../program/address.ts';
import type { Machine } from './machines.ts';

/** The port is not 6379, which the Redis that is being replaced may still have. */
const proxyAddress = '127.0.0.1:6380';

/** Names the user, although the token identifies it, because releases before 0.10.0 need the name. */
export const proxyUrl = `redis://app:TOKEN@${proxyAddress}`;

const checksumPrefix = '# init updates this file only while it has this checksum: ';

/** Formats the configuration for HAProxy 2.4 or newer. It expects `ca.crt` in its own folder. */
export function formatProxyConfig(machines: readonly Machine[], { isSidecar = false } = {}): string {
  // The nodes choose the first healthy id as the next master, so with this order the proxy's own choice is the same.
  const sorted = machines.toSorted((left, right) => (left.name < right.name ? -1 : 1));
  const servers = sorted.map(formatServer).join('');
  const masterRules = sorted.map(
    ({ name }) => `  use-server ${name} if { srv_is_up(mini-dynamo-master/${name}) }\n`,
  );
  return withChecksum(`# One URL for the applications on this machine: ${proxyUrl}
# To install it, see docs/operations/${isSidecar ? 'kubernetes' : 'one-url'}.md.
global
  # ca.crt is beside this file.
  default-path config
  # If another HAProxy has the port, fail instead of sharing its clients.
  noreuseport
  # Every node counts as the master until its first check.
  max-spread-checks 1ms
  # After a reload, the old process checks no node, so it must not keep its connections.
  hard-stop-after 5s
${sorted.some(hasHostName) ? resolversSection : ''}
defaults
  mode tcp
  timeout connect 2s
  timeout check 2s
  # Subscribers and blocked clients are silent for a long time. This is about the most that HAProxy allows.
  timeout client 24d
  timeout server 24d
  # A client's own keepalive ends here. This keeps a firewall from forgetting a silent connection, or closes it within 40 s.
  option srvtcpka
  srvtcpka-idle 15s
  srvtcpka-intvl 5s
  srvtcpka-cnt 5
  default-server ssl verify required ca-file ca.crt check inter 1s
  # A resumed TLS 1.2 session needs no key exchange, so a new connection costs a quarter.
  default-server ssl-max-ver TLSv1.2
  # By this name the nodes recognise the proxy, and answer as one server, so that no client dials them directly.
  default-server alpn ${proxyProtocolName}
  # Start even if a name is unknown.
  default-server init-addr libc,none

# A new connection goes to the master, or else to the first healthy node. Only an unhealthy node loses its connections.
listen mini-dynamo
  bind ${proxyAddress}
  # A burst of handshakes would delay the checks, and so disconnect everyone. Further connections wait.
  rate-limit sessions 200
  balance first
  option redispatch 1
  option httpchk GET /ready?keys=most
  default-server fall 2 rise 2 on-marked-down shutdown-sessions
${masterRules.join('')}${servers}${isSidecar ? '' : formatBackups(sorted.filter(hasHostName))}
# Carries no traffic. "DOWN" here only means "not the master", whose run id is the SHA-1 of its name.
backend mini-dynamo-master
  option tcp-check
  tcp-check send "SENTINEL MASTER mymaster\\r\\nQUIT\\r\\n"
  tcp-check expect string-lf %[srv_name,sha1,hex,lower]
  default-server fall 1 rise 1
${servers}
`);
}

/** Whether `text` differs from what any release of `init` has written, other than by line ends or a byte-order mark. */
export function isEdited(text: string): boolean {
  const normalized = `${text.replaceAll('\r\n', '\n').trim()}\n`;
  return normalized !== withChecksum(normalized.split(checksumPrefix)[0] ?? '');
}

/** Whether the two configurations were written for the same machines by the same release, whatever was edited since. */
export function haveSameOrigin(texts: Readonly<Record<'edited' | 'generated', string>>): boolean {
  return texts.edited.includes(texts.generated.slice(texts.generated.indexOf(checksumPrefix)).trim());
}

const resolversSection = `
# Follows changes in DNS, but keeps the last address if DNS fails, or if only /etc/hosts has the name.
resolvers mini-dynamo-dns
  parse-resolv-conf
  hold nx 24d
  hold refused 24d
  hold timeout 24d
  hold other 24d
`;

function formatServer(machine: Machine): string {
  // Without `allow-dup-ip`, only one of the nodes that share a host name would get its address.
  const resolver = hasHostName(machine)
    ? ' resolvers mini-dynamo-dns resolve-prefer ipv4 resolve-opts allow-dup-ip'
    : '';
  return `  server ${machine.name} ${formatTarget(machine)}${resolver}\n`;
}

function formatBackups(machines: readonly Machine[]): string {
  if (machines.length === 0) return '';
  return [
    '  # HAProxy drops a name that DNS has not known for 24 days. These keep the addresses from its start.\n',
    ...machines.map((machine) => `  server ${machine.name}:static ${formatTarget(machine)} backup\n`),
  ].join('');
}

function formatTarget({ name, address }: Machine): string {
  return `${formatAddress(address)} verifyhost ${name}`;
}

function hasHostName({ address }: Machine): boolean {
  return isIP(address.host) === 0;
}

function withChecksum(body: string): string {
  return `${body}${checksumPrefix}${createHash('sha256').update(body).digest('hex').slice(0, 16)}\n`;
}
