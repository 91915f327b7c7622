/** The page header: a one-sentence health summary, the nodes, and an alarm if something is wrong. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStats } from '../src/frontends/http/console/console-schemas.ts';
import type { Member, Seen } from './cluster.ts';
import { failedCount } from './failure-counts.ts';
import { Table } from './table.tsx';
import { countOf, several, sizeOf } from './text.ts';
import { troubleOf, type Hurt } from './trouble.ts';

export function Top({ seen }: { readonly seen: Seen }): JSX.Element {
  const { cluster, person } = seen;
  return (
    <header class="top">
      <h1>mini-dynamo</h1>
      <Health seen={seen} />
      {cluster !== undefined && (
        <>
          <button class="nodes" popovertarget="nodes" title="Node details">
            {cluster.members.slice(0, 9).map((member) => (
              <span key={member.id} class={isWell(member) ? '' : 'trouble'}>
                <Mark member={member} />
                {member.id}
                {isWell(member) ? '' : ` ${member.state}`}
              </span>
            ))}
          </button>
          <Nodes cluster={cluster} seen={seen} />
        </>
      )}
      {typeof person?.name === 'string' && (
        <span class="person faint">
          {person.name}, {person.admin ? 'admin' : person.writes ? 'read-write' : 'read-only'}
        </span>
      )}
      <a href="ui/playground/">Playground</a>
    </header>
  );
}

/** Shows a node's state as a shape, so that it can be read without relying on colour. */
export function Mark({ member }: { readonly member: Pick<Member, 'state'> }): JSX.Element {
  return <i class={isWell(member) ? 'mark' : 'mark down'} />;
}

export function isWell({ state }: Pick<Member, 'state'>): boolean {
  return state === 'up';
}

function Health({ seen }: { readonly seen: Seen }): JSX.Element {
  const { cluster, requests, isAbsent, atMs } = seen;
  const isTroubled = troubleOf(seen) !== undefined;
  let text = 'Connecting…';
  if (isTroubled) text = isAbsent || cluster === undefined ? '' : `Reported by ${cluster.id}`;
  else if (cluster !== undefined) {
    const count = cluster.members.length;
    const up = count === 1 ? 'The node is up' : `All ${count} nodes are up`;
    const failed = failedCount(requests);
    text =
      failed.count === 0
        ? `${up}, and no request failed in the last 10 minutes.`
        : `${up}. ${failed.isLowerBound ? 'At least ' : ''}${several(failed.count, 'request')} failed in the last 10 minutes.`;
  } else if (atMs > 0) text = 'The cluster is available.';
  return (
    <p class="health">
      <strong role="status" class={isTroubled ? 'faint' : ''}>
        {text}
      </strong>{' '}
      {cluster !== undefined && !isTroubled && <span class="faint">{loadOf(cluster)}</span>}
    </p>
  );
}

/** The current request rate and average latency across all nodes. */
function loadOf({ members }: ClusterStats): string {
  const latest = members.flatMap(({ recent }) => {
    const rate = recent?.requests.at(-1);
    return rate === undefined ? [] : [{ rate, answerMs: recent?.answer_ms.at(-1) ?? 0 }];
  });
  const rate = latest.reduce((sum, each) => sum + each.rate, 0);
  if (rate < 1) return '';
  const answerMs = latest.reduce((sum, each) => sum + each.rate * each.answerMs, 0) / rate;
  const requests = `${countOf(Math.round(rate))} ${Math.round(rate) === 1 ? 'request' : 'requests'} per second`;
  return answerMs === 0 ? requests : `${requests}, ${Number(answerMs.toPrecision(2))} ms average latency`;
}

function Nodes({ cluster, seen }: { readonly cluster: ClusterStats; readonly seen: Seen }): JSX.Element {
  const { quorum, siblings, cluster_level: level } = cluster;
  const programs = [...new Set(cluster.members.flatMap(({ program }) => program ?? []))];
  const prefixes = siblings.map((entry) => (typeof entry === 'string' ? entry : entry.prefix));
  return (
    <div id="nodes" popover="auto">
      <div class="scrolling" tabIndex={0} role="region" aria-label="Nodes">
        <Table
          rows={cluster.members}
          keyOf={({ id }) => id}
          columns={[
            {
              title: 'Node',
              isName: true,
              cell: (member) => (
                <>
                  <Mark member={member} />
                  {member.url === null ? member.id : <a href={`${member.url}/ui`}>{member.id}</a>}
                </>
              ),
            },
            {
              title: 'State',
              cell: (member) => <span class={isWell(member) ? '' : 'trouble'}>{member.state}</span>,
            },
            { title: 'Requests/s', kind: 'n', cell: ({ recent }) => figure(recent?.requests.at(-1)) },
            { title: 'Keys', kind: 'n', cell: ({ keys }) => figure(keys) },
            { title: 'In sync', cell: (member) => member.level ?? '–' },
            { title: 'Hints', cell: keptBy },
          ]}
        />
      </div>
      <ul class="faint">
        {seen.caches.map((cache) => (
          <li key={cache.prefix}>
            {cache.prefix === '' ? 'All keys' : `Keys under ${cache.prefix}`} use{' '}
            {cache.used_bytes === null ? 'at most' : `${sizeOf(cache.used_bytes)} of`} {sizeOf(cache.bytes)}
          </li>
        ))}
        <li>
          {quorum.n === 1 ? 'One replica' : `${quorum.n} replicas`} of each key · version{' '}
          {programs.join(' and ') || 'unknown'}, compatibility level {level}
          {prefixes.length > 0 && ` · siblings under ${prefixes.join(', ')}`} · reported by {cluster.id}
        </li>
      </ul>
    </div>
  );
}

function figure(value: number | undefined): string {
  return value === undefined ? '–' : countOf(Math.round(value));
}

function keptBy({ hints }: Member): string {
  if (hints === undefined) return '–';
  const kept = Object.entries(hints).map(([target, count]) => `${several(count, 'write')} for ${target}`);
  return kept.join(', ') || 'none';
}

export function Alarm({ seen }: { readonly seen: Seen }): JSX.Element | null {
  const trouble = troubleOf(seen);
  if (trouble === undefined) return null;
  const { what, hurt, todo, others } = trouble;
  return (
    <section class="alarm" aria-label="What is wrong">
      <div class="what" role="alert">
        <h2>
          <i class="mark down" />
          {what.title}
        </h2>
        <p>{what.text}</p>
      </div>
      <div class="hurt">
        <h2>{hurt.title}</h2>
        <ul>
          {hurt.clients.map((client) => (
            <HurtClient key={client.client} hurt={client} />
          ))}
          {hurt.clients.length > 0 && (
            <li class="axis" aria-hidden="true">
              <span>1 min ago</span>
              <span>now</span>
            </li>
          )}
        </ul>
        <p>{hurt.text}</p>
      </div>
      <div class="todo">
        <h2>{todo.title}</h2>
        <p>
          {todo.text}
          {others.map(({ id, url }) => (
            <>
              {' '}
              <a key={id} href={`${url}/ui`}>
                {id}
              </a>
            </>
          ))}
        </p>
        {todo.command !== undefined && <Command text={todo.command} />}
        <p>{todo.further}</p>
      </div>
    </section>
  );
}

/** One client's failures, with a chart of the last minute that shows whether they are still occurring. */
function HurtClient({ hurt }: { readonly hurt: Hurt }): JSX.Element {
  const highest = Math.max(1, ...hurt.seconds);
  const bars = hurt.seconds.flatMap((count, second) =>
    count === 0 ? [] : [`M${second + 0.5} 10V${(10 - 3 - (7 * count) / highest).toFixed(1)}`],
  );
  return (
    <li>
      <strong class="client">{hurt.client}</strong>
      <svg viewBox="0 0 60 10" preserveAspectRatio="none" aria-hidden="true">
        <path d={bars.join('')} />
      </svg>
      <span>
        <strong>{hurt.title}</strong> {hurt.text}
      </span>
    </li>
  );
}

function Command({ text }: { readonly text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  const copy = (): void => {
    navigator.clipboard?.writeText(text).then(
      () => setCopied(true),
      () => setCopied(false),
    );
  };
  return (
    <p class="command">
      <code>{text}</code>
      <button type="button" onClick={copy}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </p>
  );
}
