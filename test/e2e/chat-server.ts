/** A socket.io server with one connected client. Several such servers exchange events through socket.io's Redis adapter. */

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { createAdapter } from '@socket.io/redis-adapter';
import type { Cluster, Redis } from 'ioredis';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';

export interface ChatServer {
  readonly server: Server;
  /** The `news` events that its client has received. */
  readonly heard: readonly string[];
}

/** Starts a chat server. `redis` is called twice, to open a publisher and a subscriber. All cleanup is registered with `onEnd`. */
export async function openChat(
  redis: () => Redis | Cluster,
  onEnd: (close: () => unknown) => void,
): Promise<ChatServer> {
  const http = createServer();
  const [publisher, subscriber] = [redis(), redis()];
  for (const one of [publisher, subscriber]) one.on('error', () => {});
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve));
  const client = io(`http://127.0.0.1:${(http.address() as AddressInfo).port}`);
  const heard: string[] = [];
  client.on('news', (text: string) => void heard.push(text));
  onEnd(async () => {
    client.disconnect();
    await server.close();
    // The adapter does not await its own unsubscriptions, so a node that is killed before it replies would leave unhandled rejections.
    await subscriber.unsubscribe();
    publisher.disconnect();
    subscriber.disconnect();
  });
  await new Promise<void>((resolve) => client.on('connect', resolve));
  return { server, heard };
}
