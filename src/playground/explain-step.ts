/** Explains each step of a story, and the step's output, in one plain sentence each. */

import { formatCommand, validateArgs, splitArgs } from '../sim/stories/story-script.ts';

type Explainer = (args: readonly string[]) => string;

const explainers: Readonly<Record<string, Explainer>> = {
  cluster: ([nodes, ...rest]) => {
    const [n, r, w] = ['n', 'r', 'w'].map((letter) => namedArgument(letter, rest));
    return (
      `${nodes} nodes start. Each key lives on ${n === nodes ? 'all' : n} of them. ` +
      `A write waits for ${w} of them, and a read for ${r}. ` +
      (rest.includes('strict')
        ? 'The quorums are strict: fallback nodes do not count, and a write first asks for the latest timestamp.'
        : 'The quorums are sloppy: fallback nodes count, and the latest timestamp wins.')
    );
  },
  region: ([name]) =>
    `A second region, ${name}, starts far away with the same number of nodes. It replicates the first region, eu.`,
  home: ([prefix, home]) =>
    home === 'any'
      ? `From now on keys with the prefix “${prefix}” are active-active: each region writes them locally.`
      : `From now on ${home} is the home region of keys with the prefix “${prefix}”.`,
  join: ([node]) => `A new node, ${node}, starts with an empty disk and joins the cluster.`,
  apply: () => 'The operator applies the plan, and partitions start moving to their new owners.',
  members: () => 'How many partitions does each member own?',
  owners: ([key]) => `Which nodes own “${key}”, and which are the fallbacks?`,
  put: ([node, key, value, ...rest]) =>
    `A client asks ${node} to write “${value}” under “${key}”${describeQuorum('w', 'copy on disk', 'copies on disk', rest)}.`,
  'begin-put': ([node, key, value]) =>
    `A client asks ${node} to write “${value}” under “${key}”. The story continues without waiting for the reply.`,
  delete: ([node, key]) =>
    `A client asks ${node} to delete “${key}”. A delete is a write too: it leaves a tombstone.`,
  get: ([node, key, ...rest]) =>
    `A client asks ${node} for “${key}”${describeQuorum('r', 'answer', 'answers', rest)}.`,
  add: ([node, key, increment = '', ...rest]) => {
    const min = namedArgument('least', rest);
    const amount = increment.startsWith('-')
      ? `subtract ${increment.slice(1)} from`
      : `add ${increment.replace('+', '')} to`;
    return `A client asks ${node} to ${amount} “${key}”${min === undefined ? '' : `, unless the result would be below ${min}`}.`;
  },
  cas: ([node, key, expected, value]) =>
    `A client asks ${node} to write “${value}” under “${key}”, but only if the current value is “${expected}”.`,
  lock: ([node, key, holder]) => `${holder} asks ${node} for the lock “${key}”, for ten seconds.`,
  transfer: ([node, from, to, amount]) =>
    `A client asks ${node} to move ${amount} from “${from}” to “${to}”, in one transaction.`,
  both: (args) => {
    const separatorIndex = args.indexOf('|');
    const [left, right] = [args.slice(0, separatorIndex), args.slice(separatorIndex + 1)].map((step) =>
      explainStep(formatCommand(...step)),
    );
    return `At the same moment: ${left} ${right}`;
  },
  held: ([key]) => `What does each node store for “${key}” on its own disk?`,
  hints: () => 'Which nodes keep hints for unreachable nodes?',
  count: ([node, counter]) => `What is the value of the counter ${counter} on ${node}?`,
  health: ([node]) => `What does ${node} report about its own health?`,
  running: () => 'Which nodes are running?',
  kill: (nodes) =>
    `${formatList(nodes)} ${nodes.length === 1 ? 'dies' : 'die'} without warning. Data on disk survives.`,
  'power-loss': ([mode]) =>
    `All machines lose power at once, and data that was not fsynced is ${mode === 'tear' ? 'torn' : 'lost'}.`,
  start: (nodes) =>
    `${formatList(nodes)} ${nodes.length === 1 && nodes[0] !== 'all' ? 'starts' : 'start'} again.`,
  pause: (nodes) =>
    `${formatList(nodes)} ${nodes.length === 1 ? 'stalls' : 'stall'}, as in a long garbage collection.`,
  resume: (nodes) => `${formatList(nodes)} ${nodes.length === 1 ? 'resumes' : 'resume'}.`,
  partition: (args) => {
    const separatorIndex = args.indexOf('|');
    const [left, right] = [
      formatList(args.slice(0, separatorIndex)),
      formatList(args.slice(separatorIndex + 1)),
    ];
    return `The network splits: ${left} on one side, ${right} on the other. Clients still reach all nodes.`;
  },
  heal: () => 'The network partition heals.',
  intercept: () => 'From now on, each message waits until the story delivers or drops it.',
  deliver: ([from, to]) => `The oldest waiting message from ${from} to ${to} arrives.`,
  drop: ([from, to]) => `The oldest waiting message from ${from} to ${to} is lost.`,
  stabilize: () => 'All messages arrive, oldest first, until every client has its reply.',
  release: () => 'From now on, messages travel by themselves again.',
  sleep: ([time = '']) => `${formatDuration(time)} pass${/^1(\D|000ms)/.test(time) ? 'es' : ''}.`,
  clock: ([node, jump = '']) =>
    `The clock of ${node} is set ${jump.startsWith('-') ? 'back' : 'ahead'} by ${formatDuration(jump)}.`,
  disk: ([node, state]) =>
    state === 'full'
      ? `The disk of ${node} is full.`
      : state === 'well'
        ? `The disk of ${node} works again.`
        : `Every fsync fails on the disk of ${node}.`,
  'snapshot-disk': (nodes) => `Somebody copies the disk of ${formatList(nodes)}.`,
  'roll-back-disk': (nodes) => `${formatList(nodes)} is rolled back to the older copy of its disk.`,
  'replace-disk': (nodes) => `${formatList(nodes)} gets a new, empty disk.`,
  incarnation: ([node]) => `Which incarnation of ${node} is this?`,
  evidence: ([node]) => `Does a “not found” from ${node} count toward a read quorum?`,
};

/** Explains a step. An invalid step is returned unchanged. */
export function explainStep(command: string): string {
  const tokens = splitArgs(command);
  const [name = '', ...args] = tokens;
  const isValid = Object.hasOwn(explainers, name) && validateArgs(tokens) === undefined;
  return isValid ? (explainers[name]?.(args) ?? command) : command;
}

/** Explains a step's output; empty if it needs no explanation. `earlierCommands` are the steps that have run before it. */
export function explainOutput(
  command: string,
  [output, ...rest]: readonly string[],
  earlierCommands: readonly string[],
): string {
  if (output === undefined || /^(?:refused|no answer)\b|^\w+ → /.test(output)) return '';
  const [name = '', ...args] = splitArgs(command);
  const [, replyCount, requiredCount] = /: (\d+) of (\d+) /.exec(output) ?? [];
  if (name === 'put' || name === 'delete') {
    if (output === 'stored')
      return explainStored(args.slice(name === 'put' ? 3 : 2), earlierCommands.map(splitArgs));
    if (output.startsWith('unknown') && replyCount !== undefined)
      return `Only ${replyCount} of ${requiredCount} nodes confirmed the write. The write may or may not survive, so the client is told that the outcome is unknown.`;
  }
  if (
    ['add', 'cas', 'lock', 'both'].includes(name) &&
    [output, ...rest].some((line) => line.includes('refused: '))
  )
    return 'A client that was refused knows that nothing was changed.';
  if (name === 'get') {
    if (output === 'nothing') return 'Enough nodes agree that there is no value.';
    if (output.startsWith('unavailable'))
      return replyCount === undefined
        ? ''
        : `Only ${replyCount} of ${requiredCount} required nodes can answer reliably, so the read fails rather than risk a wrong result.`;
    return 'This is the newest version among the nodes that answered.';
  }
  return '';
}

/** Says whether later reads are sure to see a write with these options. */
function explainStored(options: readonly string[], earlierSteps: readonly (readonly string[])[]): string {
  const cluster = earlierSteps.find(([name]) => name === 'cluster') ?? [];
  const [n, r, w] = ['n', 'r', 'w'].map((letter) => Number(namedArgument(letter, [...options, ...cluster])));
  if (w === 1 && n !== 1)
    return 'One node has the write on disk, as the client has asked. A read may miss the write, and a write through another node may replace it unseen.';
  const stored = 'Enough nodes have the write on disk';
  if (!cluster.includes('strict'))
    return `${stored}. But a sloppy quorum counts any nodes that it can reach, so a later read may miss the write.`;
  if (Number(r) + Number(w) <= Number(n))
    return `${stored}. But R + W does not exceed N, so a later read may miss the write.`;
  if (earlierSteps.some(([name]) => name === 'region'))
    return `${stored}. The other region gets it later, so a read there may miss the write.`;
  return `${stored}, so the client can rely on it.`;
}

/** Describes a per-request quorum such as `w=2`; empty if the step has none. */
function describeQuorum(letter: string, singular: string, plural: string, args: readonly string[]): string {
  const count = namedArgument(letter, args);
  if (count === undefined) return '';
  return `, and waits for ${count} ${count === '1' ? singular : plural}`;
}

/** Spells out a duration: `1s` and `+1s` become `1 second`. */
function formatDuration(text: string): string {
  const [, count = '', unit = ''] = /^[+-]?([\d.]+)([a-z]+)$/.exec(text) ?? [];
  if (unit === 'ms' && Number(count) >= 1_000) return formatDuration(`${Number(count) / 1_000}s`);
  const name = { ms: 'millisecond', s: 'second', min: 'minute', h: 'hour' }[unit];
  return name === undefined ? text : `${count} ${name}${count === '1' ? '' : 's'}`;
}

/** The value of a named argument, such as the 2 in `w=2`. */
function namedArgument(name: string, args: readonly string[]): string | undefined {
  return args.find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1);
}

function formatList(names: readonly string[]): string {
  if (names.length === 1 && names[0] === 'all') return 'All nodes';
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}
