/**
 * `mini-dynamo serve`: runs one node, or one worker of a node (`serve-workers.ts`), until it is asked to
 * stop.
 *
 * SIGINT and SIGTERM stop it cleanly within a timeout: it stops accepting requests, finishes those in flight and closes its store
 * with a checkpoint. A second signal makes it exit immediately. After a failed fsync of the log it exits with code 1, because only
 * a restart can find out the real content of the disk. SIGHUP reloads files (`hangup.ts`).
 */

import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';

import { Command, InvalidArgumentError, Option } from 'commander';

import type { Durability } from '../../core/config.ts';
import { createDeferred } from '../../core/open-promise.ts';
import { errorMessageOf, isError } from '../../core/errors.ts';
import { programLimits } from '../../program/program-limits.ts';
import type { Observer } from '../../ports/observer.ts';
import {
  formatAddress,
  localAddressOf,
  parseListenAddress,
  urlOf,
  type Address,
} from '../../program/address.ts';
import { durabilityForm, engines, formatDurability, parseDurability } from '../../config/cluster-settings.ts';
import { CommandFailure, exitCodes } from '../../program/command-failure.ts';
import {
  parseInteger,
  parseNodeAddress,
  parseWeight,
  withExamples,
  withPrivateFiles,
} from '../options/command-options.ts';
import { saveCompileCache } from '../../program/compile-cache.ts';
import type { RunningNode } from '../../server/compose-node.ts';
import { differenceOf, settingsDifferenceOf } from '../../config/record-nodes.ts';
import { firstFreePort, firstOfFreePorts } from '../../server/local-cluster/free-ports.ts';
import { logPathOf } from '../../server/local-cluster/node-log.ts';
import { Hangup } from '../../server/hangup.ts';
import { LogFile } from '../../server/log-file.ts';
import { createLogObserver, logFormats, logLevels } from '../../server/log-observer.ts';
import { tuneHeap } from '../../program/program-process.ts';
import {
  serveSettings,
  type FreeAddresses,
  type ServeOptions,
  type ServeSettings,
  type WorkerCount,
} from '../../server/serve-settings.ts';
import { printedCommand, quoted } from '../../program/printed-command.ts';
import { describeError } from '../../program/system-error.ts';
import { say } from '../../program/terminal.ts';
import { openWorkerChannel, tellFailure } from '../../server/worker-channel.ts';
import { checkWorkerFolders } from '../../server/worker-folders.ts';

/** Shorter than the time after which a supervisor kills the node: 20 s for `down`, 30 s for Docker Compose. */
const stopBoundMs = 15_000;
/** Time to answer waiting clients after a failed fsync. */
const lastAnswersMs = 1_000;
/** A standalone node takes the first free port in this range, which begins with the port of the Go demo. */
const standaloneHost = '127.0.0.1';
const standalonePortMin = 9001;
const standalonePortMax = 9099;

export const serveCommand = withExamples(
  withPrivateFiles(new Command('serve'))
    .description('run one node in the foreground; without arguments, a single-node cluster')
    .option('--id <id>', 'which node of the nodes file this is')
    .option('-c, --config <file>', 'the nodes of the cluster (default: nodes.json when --id is given)')
    .option('--listen <host:port>', "address to bind (default: the node's addr)", parseListen)
    .option(
      '--peer-listen <host:port>',
      "address to bind for peers (default: the node's peerAddr)",
      parseListen,
    )
    .option('-d, --data-dir <folder>', 'where this node keeps its data (default: data/<id>)')
    .option(
      '--join <host:port>',
      'join the running cluster of this member; a node with data does not need it',
      parseNodeAddress,
    )
    .option(
      '--addr <host:port>',
      'with --join: the address to advertise to other nodes (default: --listen)',
      parseNodeAddress,
    )
    .option('--zone <name>', 'with --join: the failure domain of this node')
    .option(
      '--weight <number>',
      'with --join: its share of the data, relative to the other nodes',
      parseWeight,
    )
    .option('--durability <level>', durabilityForm, parseDurabilityOption)
    .addOption(new Option('--engine <name>').choices(engines).hideHelp())
    .option(
      '--workers <count>',
      'how many worker processes to run: a number, or auto for one per core',
      parseWorkers,
    )
    .addOption(
      new Option('--worker <number>').argParser(parseInteger(1, programLimits.workersMax)).hideHelp(),
    )
    .option('--no-anti-entropy', 'disable anti-entropy; replicas then rely on hinted handoff and read repair')
    .option('--peer-ca <file>', 'CA certificates to verify peers with (default: peerTls of the nodes file)')
    .option('--peer-cert <file>', "this node's certificate")
    .option('--peer-key <file>', 'the private key of this certificate')
    .addOption(
      new Option('--log-format <format>', 'format of the lines on standard error')
        .choices(logFormats)
        .default('text'),
    )
    .addOption(new Option('--log-level <level>', 'lowest level to write').choices(logLevels).default('info'))
    .action(serve),
  [
    ['serve', 'one node, to try the store'],
    ['serve --id n1 --config nodes.json', 'n1 of a cluster, data in data/n1'],
    ['serve --id n4 --listen 10.0.0.4:9001 --join 10.0.0.1:9001', 'a new node of a running cluster'],
    ['serve --workers auto', 'one worker for each core, all at one address'],
    ['serve --id n1 -c nodes.json --listen 0.0.0.0:9001 -d /var/lib/n1 --durability interval:50', ''],
  ],
);

async function serve(options: ServeOptions): Promise<void> {
  try {
    await serveHere(options);
  } catch (error) {
    if (options.worker !== undefined) await tellFailure(describeError(error));
    throw error;
  }
}

async function serveHere(options: ServeOptions): Promise<void> {
  tuneHeap();
  const isWorker = options.worker !== undefined;
  const log = new LogFile(logPathOf(options.dataDir ?? ''));
  const fields: Record<string, string> = {};
  const observer = createLogObserver({
    format: options.logFormat,
    level: options.logLevel,
    write: log.write,
    nowMs: Date.now,
    fields,
  });
  const hangup = new Hangup(log, observer);
  const own = { observer, hangup };
  const settings = await serveSettings(options, freeAddresses);
  // Workers share one log, so each line names its writer.
  if (isWorker) fields['node'] = settings.config.id;
  dieOfSurprises(observer);
  if (isWorker && settings.workers > 1) return await serveAsWorker(settings, own);
  for (const warning of settings.warnings) observer.log('warn', 'config.suspicious', warning);
  if (settings.workers > 1) {
    const { serveWorkers } = await import('../../server/serve-workers.ts');
    process.exit(await serveWorkers(settings, own, (address) => whatToTry(settings, address)));
  }
  const { dataDirectory, config } = settings;
  await checkWorkerFolders({ dataDirectory, workers: 1, hasCopies: config.quorum.n > 1 });
  // A process started with `--worker` for a node of only one worker is embedded in an application (`start-node.ts`).
  if (isWorker) return await serveAsWorker(settings, own);
  await untilStopped(settings, own, askedBySignal());
  // Keep-alive timers and the like must not delay the exit.
  process.exit(exitCodes.ok);
}

/** The log of this process, and its handling of SIGHUP. */
interface OwnProcess {
  readonly observer: Observer;
  readonly hangup: Hangup;
}

/** A removed worker exits with a code that prevents its restart; the other workers may still be handing over their data. */
async function serveAsWorker(settings: ServeSettings, own: OwnProcess): Promise<void> {
  try {
    if ((await untilStopped(settings, own, askedAsWorker(settings, own))) === 'gone') {
      process.exit(exitCodes.workerGone);
    }
  } catch (error) {
    const { FormerMember } = await import('../../replica/node-process.ts');
    if (!(error instanceof FormerMember)) throw error;
    own.observer.log('error', 'node.refused', error.message);
    await tellFailure(error.message);
    process.exit(exitCodes.workerGone);
  }
  process.exit(exitCodes.ok);
}

/** Receives the request to stop this process, and is notified once the process serves. */
interface Asking {
  readonly asked: Promise<string>;
  serving(): void;
}

function askedBySignal(): Asking {
  const asked = createDeferred<string>();
  let isServing = false;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // Before it serves, a process has nothing to drain. A second signal makes it exit immediately.
      if (!isServing) process.exit(exitCodes.ok);
      process.once(signal, () => process.exit(exitCodes.failed));
      asked.resolve(signal);
    });
  }
  return { asked: asked.promise, serving: () => void (isServing = true) };
}

/**
 * A worker may be asked to stop by signals, by the process that started it, or by both. An embedded node ignores signals and runs
 * until the application stops it or exits: a service manager signals both, and the application may have work to finish.
 */
function askedAsWorker({ workers }: ServeSettings, { observer, hangup }: OwnProcess): Asking {
  const isInside = workers === 1;
  const asked = createDeferred<string>();
  let isServing = false;
  const ask = (by: string): void => {
    if (!isServing) process.exit(exitCodes.ok);
    asked.resolve(by);
  };
  const channel = openWorkerChannel({
    onStop: () => ask('asked to stop'),
    onReload: () => hangup.handle(),
    onOrphaned: () => {
      if (isInside) return ask('the application has exited');
      observer.log('error', 'worker.orphaned', 'the process that started this worker is gone; exiting');
      process.exit(exitCodes.failed);
    },
  });
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => isInside || ask(signal));
  return {
    asked: asked.promise,
    serving: () => {
      isServing = true;
      channel.serving();
    },
  };
}

/** Runs the node; resolves once it has stopped cleanly, on request or because it has left the cluster. */
async function untilStopped(
  settings: ServeSettings,
  { observer, hangup }: OwnProcess,
  asking: Asking,
): Promise<'asked' | 'gone'> {
  const life: { running?: RunningNode } = {};
  const gone = createDeferred<string>();
  let outcome: 'asked' | 'gone' = 'asked';
  // Imported late: the modules of a node take half a second to load, and other commands don't need them.
  const { composeNode } = await import('../../server/compose-node.ts');
  const running = await composeNode(settings, {
    observer,
    onFatal: (reason) => void endWithFailure(reason, life.running, observer),
    onGone: (reason) => {
      outcome = 'gone';
      gone.resolve(reason);
    },
  });
  life.running = running;
  hangup.onReload(() => running.reload());
  announce(settings, running, observer);
  asking.serving();
  saveCompileCache();
  const reason = await Promise.race([asking.asked, gone.promise]);
  observer.log('info', 'node.stopping', `${reason}: finishing in-flight requests and closing the store`);
  const bound = setTimeout(() => {
    observer.log('error', 'node.stop_too_slow', `not stopped within ${stopBoundMs} ms; exiting immediately`);
    process.exit(exitCodes.failed);
  }, stopBoundMs);
  await running.stop();
  clearTimeout(bound);
  observer.log('info', 'node.stopped', 'stopped cleanly');
  return outcome;
}

function announce(settings: ServeSettings, running: RunningNode, observer: Observer): void {
  const { config, dataDirectory, durability } = settings;
  const { n, r, w } = config.quorum;
  observer.log('info', 'node.started', `${config.id} serves ${formatAddress(running.address)}`, {
    cluster: config.clusterName,
    data: dataDirectory,
    durability: formatDurability(durability),
    n,
    r,
    w,
    incarnation: running.node.incarnation,
    keys: running.node.storage().keys,
  });
  const { record } = running.node.members;
  const { nodesFile: path, listed: nodes } = settings;
  const difference = nodes && differenceOf({ path, nodes }, record);
  if (difference !== undefined) observer.log('info', 'members.differ', difference);
  const otherSettings = settingsDifferenceOf(path, config, record);
  if (otherSettings !== undefined) observer.log('info', 'settings.differ', otherSettings);
  if (settings.workers === 1) whatToTry(settings, localAddressOf(running.address));
}

/** Prints first steps for users of a standalone node. */
function whatToTry({ config, dataDirectory, standalone, workers }: ServeSettings, address: Address): void {
  if (!standalone) return;
  const url = urlOf(address);
  const where = ['--addr', formatAddress(address)];
  const by = workers === 1 ? 'on its own' : `with ${workers} workers, each key on one of them`;
  say(`${config.id} serves ${url} ${by}, with its data in ${resolve(dataDirectory)}. Ctrl+C stops it.`);
  say('');
  say('Try:');
  say(`  curl -i -X PUT --data-binary hello ${quoted(`${url}/kv/greeting`)}`);
  say(`  curl -i ${quoted(`${url}/kv/greeting`)}`);
  say(`  ${printedCommand('get', 'greeting', ...where)}`);
  say(`  ${printedCommand('status', ...where)}`);
}

/** Exits because the node's store can no longer be trusted with writes. Waiting clients still get an answer. */
async function endWithFailure(
  reason: string,
  running: RunningNode | undefined,
  observer: Observer,
): Promise<void> {
  observer.log(
    'error',
    'node.failed',
    `${reason}; this node exits, and a restart recovers the data on its disk`,
  );
  setTimeout(() => process.exit(exitCodes.failed), lastAnswersMs);
  await running?.answerLast();
  process.exit(exitCodes.failed);
}

/** Exits after an uncaught error, which may have left work half done. Only a new start is safe. */
function dieOfSurprises(observer: Observer): void {
  const die = (kind: string) => (error: unknown) => {
    const detail = isError(error) ? (error.stack ?? error.message) : errorMessageOf(error);
    observer.log('error', `process.${kind}`, `this is a bug, please report it: ${detail}`);
    process.exit(exitCodes.failed);
  };
  process.on('uncaughtException', die('uncaught_exception'));
  process.on('unhandledRejection', die('unhandled_rejection'));
}

const freeAddresses: FreeAddresses = {
  async listen() {
    const port = await firstFreePort(standalonePortMin, standalonePortMax);
    if (port !== undefined) return { host: standaloneHost, port };
    throw new CommandFailure(
      `all ports from ${standalonePortMin} to ${standalonePortMax} are in use: ` +
        `give one with --listen ${standaloneHost}:<port>`,
    );
  },
  async peerListen(workers) {
    const port = await firstOfFreePorts(workers);
    if (port !== undefined) return { host: standaloneHost, port };
    throw new CommandFailure(
      `no ${workers} free ports in a row were found: ` +
        `give the first with --peer-listen ${standaloneHost}:<port>`,
    );
  },
  cores: availableParallelism(),
};

function parseWorkers(text: string): WorkerCount {
  const count = Number(text);
  if (text === 'auto') return text;
  if (/^[0-9]{1,3}$/.test(text) && count >= 1 && count <= programLimits.workersMax) return count;
  throw new InvalidArgumentError(`Give auto, or a whole number from 1 to ${programLimits.workersMax}.`);
}

function parseListen(text: string): Address {
  const parsed = parseListenAddress(text);
  if (!parsed.ok) throw new InvalidArgumentError(`It must be ${parsed.allowed}.`);
  return parsed.address;
}

function parseDurabilityOption(text: string): Durability {
  const durability = parseDurability(text);
  if (durability === undefined) throw new InvalidArgumentError(`It must be ${durabilityForm}.`);
  return durability;
}
