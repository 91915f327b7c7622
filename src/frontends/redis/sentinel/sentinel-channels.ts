/**
 * The channels to which Sentinel clients subscribe. These subscriptions need no authentication and no channel permission, since many
 * clients send no password to a sentinel. A subscriber without channel permission gets only the node's own Sentinel events, never a message
 * that another client has published.
 */

import type { SubscriptionKind } from '../../../protocol/channel-messages.ts';

/**
 * The channel names. Clients subscribe to several in one command, and fail if any is rejected. The last three are patterns that node-redis
 * uses.
 */
export const sentinelChannels: readonly string[] = [
  ...['+switch-master', '+sdown', '-sdown', '+odown', '-odown', '+slave', '+sentinel'],
  ...['+slave-reconf-done', '+replica-reconf-done', 'switch-master', '[-+]sdown', '[-+]odown'],
];

const names = sentinelChannels.map((name) => Buffer.from(name));

export function isSentinelChannel(kind: SubscriptionKind, name: Uint8Array): boolean {
  return kind !== 'shards' && names.some((each) => each.equals(name));
}

/** Whether a call only subscribes to Sentinel channels, or is a `PING` or an unsubscribe command from a subscriber. */
export function isSentinelSubscription(
  call: { readonly name: string; readonly words: readonly Buffer[] },
  subscriptions: { readonly total: number },
): boolean {
  const { name, words } = call;
  if (name === 'subscribe' || name === 'psubscribe') {
    return words.slice(1).every((word) => isSentinelChannel('channels', word));
  }
  return subscriptions.total > 0 && ['ping', 'unsubscribe', 'punsubscribe'].includes(name);
}
