/** Wires up the components that notify clients about keys: keyspace notifications, expiry detection and client tracking. */

import { databases, nameIn } from '../databases/database.ts';
import { evictedKeys } from '../pubsub/evicted-keys.ts';
import { ExpiredKeys } from '../pubsub/expired-keys.ts';
import { KeyEvents } from '../pubsub/key-events.ts';
import { ClientTracking } from './client-tracking.ts';

type Server = Omit<ConstructorParameters<typeof ClientTracking>[0], 'expiredKeys'> &
  ConstructorParameters<typeof ExpiredKeys>[0] &
  ConstructorParameters<typeof KeyEvents>[0];

export interface KeyFollowers {
  readonly keyEvents: KeyEvents;
  readonly expiredKeys: ExpiredKeys;
  readonly tracking: ClientTracking;
}

export function keyFollowersOf(server: Server): KeyFollowers {
  const keyEvents = new KeyEvents(server, () => expiredKeys.follow());
  const tell = (key: Uint8Array, event: string): void => {
    for (const database of databases) {
      const name = nameIn(database, key);
      if (name !== undefined) keyEvents.tell(name, [event], database.index);
    }
  };
  const expiredKeys = new ExpiredKeys(server, {
    isWanted: () => keyEvents.tells('expired') || tracking.isBroadcasting,
    onExpired: (key) => tracking.onChange(key),
    isEventWanted: () => keyEvents.tells('expired'),
    tell: (key) => tell(key, 'expired'),
  });
  const { node, sessions, access, after } = server;
  node.messages.keyNews.goneKeys = evictedKeys(node, {
    isWanted: () => keyEvents.tells('evicted'),
    tell: (key) => tell(key, 'evicted'),
  });
  const tracking = new ClientTracking({ node, sessions, access, after, expiredKeys });
  return { keyEvents, expiredKeys, tracking };
}
