/** The right pane: the key's last writer, its replicas, its recent writes, and who else has it open. */

import type { JSX } from 'preact';
import type { ActivityPage } from '../src/frontends/http/console/console-schemas.ts';
import { base64Of, bytesOf } from './key-names.ts';
import { ask } from './node.ts';
import { useReading } from './reading.ts';
import { Mark } from './health.tsx';
import { Table } from './table.tsx';
import { durationOf, timeOf } from './text.ts';
import type { NotedRequest } from './cluster.ts';

interface Copy {
  readonly deleted: boolean;
  readonly expired?: boolean;
  readonly newest: boolean;
  readonly came: string;
}

interface Why {
  readonly verdict: string;
  readonly newest: { readonly ts: number; readonly writer_id: string } | null;
  readonly nodes: readonly {
    readonly id: string;
    readonly role: string;
    readonly state: string;
    readonly failure: string | null;
    readonly copy: Copy | null;
  }[];
  readonly hints: readonly (Copy & { readonly holder: string; readonly target: string })[];
}

/** A random id that distinguishes this browser window from the user's other windows. */
const ownWindow = Math.random().toString(36).slice(2);
const everyMs = 2_000;

/** Polls the key's activity while the key is open. Polling also registers this window as a viewer. */
export function useActivity(name: string, isChanged: boolean): ActivityPage | undefined {
  const read = async (): Promise<{ readonly name: string; readonly activity?: ActivityPage }> => {
    if (name === '') return { name };
    const query = new URLSearchParams({ window: ownWindow, changed: isChanged ? 'yes' : 'no' });
    return { name, activity: await ask<ActivityPage>(`keys/activity?${query}&${keyQueryOf(name)}`) };
  };
  const { value } = useReading(read, [name, isChanged], everyMs);
  return value?.name === name ? value.activity : undefined;
}

export function AboutKey({
  name,
  activity,
  failures,
}: {
  readonly name: string;
  readonly activity: ActivityPage | undefined;
  /** Requests for this key that failed recently. */
  readonly failures: readonly NotedRequest[];
}): JSX.Element {
  const why = useWhy(name);
  const others = activity?.viewers.filter(({ window }) => window !== ownWindow) ?? [];
  const [failure] = failures;
  return (
    <section class="about" aria-label="About this key" tabIndex={0}>
      <h2>Last writer</h2>
      <p>{lastWriter(activity, why)}</p>
      {failure !== undefined && failure.outcome !== 'Not read' && (
        <p>
          {timeOf(failure.at)} {failure.client} got the error <code>{failure.code}</code>.{' '}
          <strong>{failure.outcome}.</strong>
        </p>
      )}
      {why !== undefined && <Holders why={why} />}
      <h2>Recent writes</h2>
      {activity === undefined || activity.changes.length === 0 ? (
        <p class="faint">No writes since you opened this key.</p>
      ) : (
        <ul class="log">
          {activity.changes.map(({ at, client, request }, index) => (
            <li key={`${at} ${index}`}>
              <span>{timeOf(at)}</span>
              <span>
                {client} <code>{request}</code>
              </span>
            </li>
          ))}
        </ul>
      )}
      {others.length > 0 && (
        <>
          <h2>Also viewing this key</h2>
          <ul>
            {others.map(({ window, name: person, has_changed: hasChanged }) => (
              <li key={window}>
                <strong>{person}</strong>, who {hasChanged ? 'has unsaved changes' : 'has no unsaved changes'}
                .
              </li>
            ))}
          </ul>
        </>
      )}
    </section>
  );
}

/** Describes the key's last writer. If the key's newest version is later than the last logged write, the client is shown as unknown. */
function lastWriter(activity: ActivityPage | undefined, why: Why | undefined): JSX.Element | string {
  const writer = activity?.writer ?? undefined;
  const newest = why?.newest ?? undefined;
  if (writer !== undefined && (newest === undefined || writer.at > newest.ts - 1_000)) {
    return (
      <>
        <strong>{writer.client}</strong>, {ago(writer.at)}, through {writer.node}
      </>
    );
  }
  if (newest !== undefined) return `Unknown client, ${ago(newest.ts)}, through ${newest.writer_id}`;
  return activity === undefined ? 'Loading…' : 'The last writer is unknown.';
}

function ago(ms: number): string {
  const passedMs = Date.now() - ms;
  return passedMs < 1_000 ? 'just now' : `${durationOf(passedMs)} ago`;
}

function Holders({ why }: { readonly why: Why }): JSX.Element {
  const nodes = why.nodes.toSorted((left, right) => left.id.localeCompare(right.id, 'en', { numeric: true }));
  const shown = nodes.filter(
    ({ role, copy, failure }) => role === 'owner' || copy !== null || failure !== null,
  );
  const copies = shown.map(({ id, state, failure, copy }) => {
    const isWell = state === 'answered';
    const holds = isWell ? (failure ?? heldOf(copy)) : 'unknown';
    return { node: id, isWell, holds, came: copy?.came ?? (isWell ? '' : `is ${state}`) };
  });
  const hints = why.hints.map(({ holder, target, came }) => ({
    node: holder,
    isWell: true,
    holds: `hint for ${target}`,
    came,
  }));
  return (
    <>
      <h2>Replicas</h2>
      <p id="verdict">{why.verdict}</p>
      <div id="copies">
        <Table
          rows={[...copies, ...hints]}
          keyOf={({ node, holds }) => `${node} ${holds}`}
          columns={[
            {
              title: 'Node',
              isName: true,
              cell: ({ node, isWell }) => (
                <span class={isWell ? '' : 'trouble'}>
                  <Mark member={{ state: isWell ? 'up' : 'down' }} />
                  {node}
                </span>
              ),
            },
            { title: 'Holds', cell: ({ holds }) => holds },
            { title: 'Source', kind: 'text', cell: ({ came }) => came },
          ]}
        />
      </div>
    </>
  );
}

function heldOf(copy: Copy | null): string {
  if (copy === null) return 'nothing';
  const what = copy.deleted ? 'tombstone, ' : copy.expired === true ? 'expired, ' : '';
  return what + (copy.newest ? 'newest' : 'older');
}

/**
 * Polls `/debug/why` for the state of the key's replicas. Returns undefined if the latest request failed, for example because the user
 * lacks permission.
 */
function useWhy(name: string): Why | undefined {
  const { value, problem } = useReading(() => ask<Why>(`debug/why?${keyQueryOf(name)}`), [name], everyMs);
  return problem === '' ? value : undefined;
}

function keyQueryOf(name: string): string {
  return `key_base64=${encodeURIComponent(base64Of(bytesOf(name)))}`;
}
