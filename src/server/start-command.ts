/**
 * The shell command to suggest for restarting another node. It assumes that the other node is deployed like this one, since the
 * nodes of a cluster are mostly alike.
 */

import type { NodeId } from '../core/config.ts';
import { containerGateway } from '../platform/network/container-gateway.ts';
import type { ClusterNode } from '../config/cluster-node.ts';

export function startOf(
  id: NodeId,
  { nodes, dataDirectory }: { readonly nodes: readonly ClusterNode[]; readonly dataDirectory: string },
): string {
  const name = nodes.find((node) => node.id === id)?.worker?.node ?? id;
  // systemd and Kubernetes set these variables for their processes.
  if (process.env['INVOCATION_ID'] !== undefined && process.env['JOURNAL_STREAM'] !== undefined)
    return 'sudo systemctl start mini-dynamo';
  if (process.env['KUBERNETES_SERVICE_HOST'] !== undefined) return `kubectl describe pod ${name}`;
  // The image has its data in `/data`. People may also start nodes by hand in a container.
  const isImage = containerGateway() !== undefined && dataDirectory === '/data';
  return isImage ? `docker compose start ${name}` : `npx mini-dynamo start ${name}`;
}
