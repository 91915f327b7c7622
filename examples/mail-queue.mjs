/**
 * A mail queue: any application server can enqueue mails, and the workers on all servers share the work of sending them. No mail is lost,
 * even if workers or nodes crash.
 *
 *   npm install ioredis
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node mail-queue.mjs ada@example.org bob@example.org  # adds two mails, and works until Ctrl+C
 */
import { Cluster } from 'ioredis';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
const addresses = nodes
  .split(',')
  .map((node) => ({ host: new URL(node).hostname, port: Number(new URL(node).port) }));
const [queue, group] = ['mails', 'senders'];
/** A mail that stays unacknowledged for this long is claimed by another worker. Sending must take less time than this. */
const timeoutMs = Number(process.env.TIMEOUT_MS ?? 30_000);

/** Only a connection with `cluster-mode` in its name gets the slot map. */
const options = { redisOptions: { connectionName: 'cluster-mode' } };

export const redis = new Cluster(addresses, options);

/** Enqueues a mail. If the reply is lost, the client may retry, so the mail may be enqueued twice. */
export async function addMail(mail) {
  return await redis.xadd(queue, '*', 'mail', JSON.stringify(mail));
}

/**
 * Sends mails until the signal aborts. A mail may be sent twice if its worker dies just after sending, so `send` gets an id to detect
 * duplicates.
 */
export async function work(name, send, signal) {
  // Blocking reads need their own connection, because a blocked connection cannot run other commands.
  const waiting = new Cluster(addresses, options);
  signal?.addEventListener('abort', () => waiting.disconnect());
  while (!signal?.aborted) {
    try {
      const [, abandoned] = await waiting.xautoclaim(queue, group, name, timeoutMs, '0', 'COUNT', 10);
      const read = await waiting.xreadgroup(
        'GROUP',
        group,
        name,
        'COUNT',
        10,
        'BLOCK',
        5_000,
        'STREAMS',
        queue,
        '>',
      );
      for (const [id, [, mail]] of [...abandoned, ...(read?.[0]?.[1] ?? [])]) {
        await send(JSON.parse(mail), id);
        // Acknowledge and delete the mail in one transaction.
        await redis.multi().xack(queue, group, id).xdel(queue, id).exec();
      }
    } catch (error) {
      if (signal?.aborted) return;
      // Unacknowledged mails are delivered again.
      console.error(error.message);
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    }
  }
}

/** Creates the queue if it does not exist. */
export async function open() {
  await redis.xgroup('CREATE', queue, group, '0', 'MKSTREAM').catch((error) => {
    if (!error.message.startsWith('BUSYGROUP')) throw error;
  });
}

if (process.argv[1] === import.meta.filename) {
  await open();
  for (const to of process.argv.slice(2)) await addMail({ to });
  await work(`worker ${process.pid}`, (mail, id) => console.log(`${id}: to ${mail.to}`));
}
