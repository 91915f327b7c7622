/**
 * Retries and removes jobs, and pauses and resumes queues, with the effects of BullMQ's `job.retry()`, `job.remove()`, `queue.pause()` and
 * `queue.resume()`.
 *
 * The behaviour of these methods depends on the BullMQ version, which is stored in the queue's `meta` hash. The console offers no actions
 * for unsupported versions.
 */

import { throwIfError, run, runAll, toText } from './api-client.ts';

/** The differences between versions of BullMQ. */
export interface QueueRules {
  /** Whether pausing a queue moves its waiting jobs to the `paused` list, as in BullMQ 5. */
  readonly hasPausedList: boolean;
  /** Whether a retried job keeps its priority. True in BullMQ 6.3.15 and later. */
  readonly retriesByPriority: boolean;
  /** Whether child jobs in a BullMQ flow can be retried. Before 5.79.2, a retry can leave a stale failure on the parent job. */
  readonly retriesInFlows: boolean;
}

/** Returns the rules for a version string such as `bullmq:5.81.6`, or undefined unless it is BullMQ 5 or 6. */
export function rulesForVersion(version: string): QueueRules | undefined {
  const [, ...numbers] = /^bullmq:([56])\.(\d+)\.(\d+)$/.exec(version) ?? [];
  if (numbers.length === 0) return undefined;
  const isAtLeast = (...minimum: readonly number[]): boolean =>
    (minimum.map((number, at) => Number(numbers[at]) - number).find((difference) => difference !== 0) ?? 0) >=
    0;
  return {
    hasPausedList: !isAtLeast(6),
    retriesByPriority: isAtLeast(6, 3, 15),
    retriesInFlows: isAtLeast(5, 79, 2),
  };
}

/**
 * Lua code shared by all scripts. Its arguments are the queue's stored name, the expected BullMQ version, and the `QueueRules` as JSON.
 *
 * Jobs name their parents and children without a database, and a script cannot select one. So the scripts use such names throughout, and
 * `call` adds the database to the first key of a command.
 */
const prelude = `
local database = string.match(ARGV[1], '^@db%d+/') or ''
local function call(command, key, ...) return redis.call(command, database .. key, ...) end
local queue, rules = string.sub(ARGV[1], #database + 1) .. ':', cjson.decode(ARGV[3])
local meta, marker, events = queue .. 'meta', queue .. 'marker', queue .. 'events'
local wait, paused, prioritized = queue .. 'wait', queue .. 'paused', queue .. 'prioritized'
if call('HGET', meta, 'version') ~= ARGV[2] then
  return redis.error_reply('ERR The BullMQ version of this queue has changed. Try again.')
end`;

/** Retries one job. Returns 0 if the job is no longer in the failed state, or if `retriesInFlows` forbids the retry. */
const retryScript = `${prelude}
local id = ARGV[4]
local job = queue .. id
local options, priority, parent = unpack(call('HMGET', job, 'opts', 'priority', 'parentKey'))
if call('EXISTS', job) == 0 or (parent and not rules.retriesInFlows) then return 0 end
local isLifo = options and cjson.decode(options).lifo == true
if call('ZREM', queue .. 'failed', id) == 0 then return 0 end
call('HDEL', job, 'finishedOn', 'processedOn', 'failedReason')
local isPaused, concurrency = unpack(call('HMGET', meta, 'paused', 'concurrency'))
priority = tonumber(priority) or 0
if priority ~= 0 and rules.retriesByPriority then
  call('ZADD', prioritized, priority * 0x100000000 + call('INCR', queue .. 'pc') % 0x100000000, id)
else
  call(isLifo and 'RPUSH' or 'LPUSH', isPaused and rules.hasPausedList and paused or wait, id)
end
local isFull = concurrency and call('LLEN', queue .. 'active') >= tonumber(concurrency)
if not isPaused and not isFull then call('ZADD', marker, 0, '0') end
if parent and call('EXISTS', parent) == 1 then
  local wasCounted = call('ZREM', parent .. ':unsuccessful', job) == 1 or call('HDEL', parent .. ':failed', job) == 1
  if wasCounted then call('SADD', parent .. ':dependencies', job) end
end
call('HSETNX', meta, 'opts.maxLenEvents', 10000)
local eventsMax = call('HGET', meta, 'opts.maxLenEvents')
call('XADD', events, 'MAXLEN', '~', eventsMax, '*', 'event', 'waiting', 'jobId', id, 'prev', 'failed')
return 1`;

/**
 * Pauses or resumes a queue. If the lists `wait` and `paused` both have jobs, the script concatenates them, as BullMQ 6 does. BullMQ 5
 * would overwrite one of the lists.
 */
const pauseScript = `${prelude}
local function move(from, to)
  if call('EXISTS', from) == 0 then return end
  if call('EXISTS', to) == 0 then return call('RENAME', from, database .. to) end
  for first = 0, call('LLEN', from) - 1, 1000 do call('RPUSH', to, unpack(call('LRANGE', from, first, first + 999))) end
  call('DEL', from)
end
if ARGV[4] == 'paused' then
  if rules.hasPausedList then move(wait, paused) end
  call('HSET', meta, 'paused', 1)
  call('DEL', marker)
else
  move(paused, wait)
  call('HDEL', meta, 'paused')
  if call('EXISTS', wait) + call('EXISTS', prioritized) > 0 then
    call('ZADD', marker, 0, '0')
  else
    local due = call('ZRANGE', queue .. 'delayed', 0, 0, 'WITHSCORES')[2]
    if due then call('ZADD', marker, tonumber(due) / 0x1000, '1') end
  end
end
call('XADD', events, '*', 'event', ARGV[4])`;

/**
 * Removes a job and its children, in whichever queues they are. A parent that waited only for this job becomes ready. The job's hash may be
 * missing. Returns 0 if there is no such job.
 */
const removeScript = `${prelude}
local function split(job) return string.match(job, '^(.*:)([^:]*)$') end
local function isLocked(job)
  if call('EXISTS', job .. ':lock') == 1 then return true end
  for _, child in ipairs(call('SMEMBERS', job .. ':dependencies')) do
    if isLocked(child) then return true end
  end
end
local function release(parent, job)
  if call('SREM', parent .. ':dependencies', job) == 0 or call('SCARD', parent .. ':dependencies') > 0 then return end
  local prefix, id = split(parent)
  if call('ZREM', prefix .. 'waiting-children', id) == 0 then return end
  local isPaused, concurrency = unpack(call('HMGET', prefix .. 'meta', 'paused', 'concurrency'))
  call('RPUSH', prefix .. (isPaused and rules.hasPausedList and 'paused' or 'wait'), id)
  local isFull = concurrency and call('LLEN', prefix .. 'active') >= tonumber(concurrency)
  if not isPaused and not isFull then call('ZADD', prefix .. 'marker', 0, '0') end
  call('XADD', prefix .. 'events', '*', 'event', 'waiting', 'jobId', id, 'prev', 'waiting-children')
end
local function unlist(prefix, id)
  for _, state in ipairs({'completed', 'waiting-children', 'delayed', 'failed', 'prioritized'}) do
    if call('ZREM', prefix .. state, id) == 1 then return state end
  end
  for _, state in ipairs({'wait', 'paused', 'active'}) do
    if call('LREM', prefix .. state, 1, id) == 1 then return state end
  end
  return 'unknown'
end
local function remove(prefix, id)
  local job = prefix .. id
  local parent, deduplication = unpack(call('HMGET', job, 'parentKey', 'deid'))
  if parent then release(parent, job) end
  for _, read in ipairs({{'HKEYS', ':processed'}, {'HKEYS', ':failed'}, {'ZRANGE', ':unsuccessful', 0, -1}, {'SMEMBERS', ':dependencies'}}) do
    for _, child in ipairs(call(read[1], job .. read[2], unpack(read, 3))) do remove(split(child)) end
  end
  local state = unlist(prefix, id)
  if deduplication and call('GET', prefix .. 'de:' .. deduplication) == id then
    call('DEL', prefix .. 'de:' .. deduplication)
    call('DEL', prefix .. 'dn:' .. deduplication)
  end
  local deleted = 0
  for _, part in ipairs({'', ':logs', ':dependencies', ':processed', ':failed', ':unsuccessful'}) do
    deleted = deleted + call('DEL', job .. part)
  end
  if deleted == 0 then return state ~= 'unknown' end
  call('HSETNX', prefix .. 'meta', 'opts.maxLenEvents', 10000)
  local eventsMax = call('HGET', prefix .. 'meta', 'opts.maxLenEvents')
  call('XADD', prefix .. 'events', 'MAXLEN', '~', eventsMax, '*', 'event', 'removed', 'jobId', id, 'prev', state)
  return true
end
local job = queue .. ARGV[4]
local scheduler = call('HGET', job, 'rjk')
local due = scheduler and call('ZSCORE', queue .. 'repeat', scheduler)
if due and ARGV[4] == 'repeat:' .. scheduler .. ':' .. due then
  return redis.error_reply('ERR This is the next job of a job scheduler. Remove the scheduler with BullMQ instead.')
end
if isLocked(job) then return redis.error_reply('ERR A worker is running this job or one of its children.') end
return remove(queue, ARGV[4]) and 1 or 0`;

/** Removes a job atomically. Resolves to false if it was gone already. Throws if BullMQ would refuse. */
export async function removeJob(queue: string, id: string): Promise<boolean> {
  return (await runScript(removeScript, queue, [id]))[0] === 1;
}

/** Moves failed jobs back to the waiting state, in the given order. Each move is atomic. Returns the number of jobs moved. */
export async function retryJobs(queue: string, ids: readonly string[]): Promise<number> {
  return (await runScript(retryScript, queue, ids)).filter((reply) => reply === 1).length;
}

/** Pauses or resumes a queue. While it is paused, workers finish their active jobs but start no new jobs. */
export async function pauseQueue(queue: string, state: 'paused' | 'resumed'): Promise<void> {
  await runScript(pauseScript, queue, [state]);
}

/** Runs a script once for each element of `values`. Throws if the queue's library or version is unsupported. */
async function runScript(
  script: string,
  queue: string,
  values: readonly string[],
): Promise<readonly unknown[]> {
  const version = toText(await run('HGET', `${queue}:meta`, 'version'));
  const rules = rulesForVersion(version);
  if (rules === undefined) throw new Error(unsupportedMessage(version));
  const keys = ['meta', 'marker', 'events', 'wait', 'paused'].map((part) => `${queue}:${part}`);
  const args = ['EVAL', script, keys.length, ...keys, queue, version, JSON.stringify(rules)];
  return (await runAll(values.map((last) => [...args, last]))).map(throwIfError);
}

/** Explains why the console offers no actions for a queue of an unsupported library or version. */
export function unsupportedMessage(version: string): string {
  const subject =
    version === '' ? 'This queue does not record a library version' : `This queue uses ${version}`;
  return `${subject}. Retry, Remove and Pause are available only for BullMQ 5 and 6.`;
}
