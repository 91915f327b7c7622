/**
 * The shell command to suggest for restarting another node. It assumes that the other node is deployed like this one, since the
 * nodes of a cluster are mostly alike.
 */

import type { NodeId } from '../core/config.ts';
import { containerGateway } from '../platform/network/container-gateway.ts';
import type { ClusterNode } from '../config/cluster-node.ts';

export function suggestStartCommand(
  id: NodeId,
  { nodes, dataDirectory }: { readonly nodes: readonly ClusterNode[]; readonly dataDirectory: string },
): string {
  const nodeName = nodes.find((node) => node.id === id)?.worker?.node ?? id;
  // systemd and Kubernetes set these variables for their processes.
  if (process.env['INVOCATION_ID'] !== undefined && process.env['JOURNAL_STREAM'] !== undefined)
    return 'sudo systemctl start mini-dynamo';
  if (process.env['KUBERNETES_SERVICE_HOST'] !== undefined) return `kubectl describe pod ${nodeName}`;
  // Recognise the official Docker image by its data directory, `/data`. In other containers, nodes may have been started by hand.
  const isOfficialImage = containerGateway() !== undefined && dataDirectory === '/data';
  if (isOfficialImage) return `docker compose start ${nodeName}`;
  // Outside a project, `npx` would download whichever package has this name. So suggest it only if npm started this node.
  return `${process.env['npm_command'] === undefined ? '' : 'npx '}mini-dynamo start ${nodeName}`;
}
