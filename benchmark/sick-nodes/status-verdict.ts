/**
 * Judges one run of `mini-dynamo status --json`. It must end within 4 s, name the sick node and a true cause, blame no healthy node, and
 * show no node as down that is merely slow. Only findings and advice count as a diagnosis, because the warnings list every node's symptoms.
 */

export interface StatusRun {
  readonly durationMs: number;
  /** The judged fields of its output; undefined if the command failed. */
  readonly report:
    | {
        readonly nodes: readonly { readonly id: string; readonly up: boolean }[];
        readonly findings: readonly { readonly node?: string; readonly summary: string }[];
        readonly advice: readonly string[];
      }
    | undefined;
}

export interface Diagnosis {
  /** Matches any wording of a true cause. */
  readonly cause: RegExp;
  /** Whether the sickness can keep the node from replying at all. */
  readonly mayBeDown?: boolean;
  /** The node at the other end of a broken link. Nothing tells which end is at fault, so it may be blamed too. */
  readonly otherEnd?: string;
}

const durationMsMax = 4_000;
/** Advice that merely mentions a node, such as on its hints, does not blame it. */
const faultWords = /\b(?:(?:re)?start|resume|replace|network|certificates?|disk|CPU|descriptors?|clock)\b/i;

/** Returns what `status` got wrong. `sick` is undefined for a control, of which only the duration and the nodes shown as down are judged. */
export function judgeStatus(
  { durationMs, report }: StatusRun,
  sick: (Diagnosis & { readonly id: string }) | undefined,
): readonly string[] {
  const faults = durationMs > durationMsMax ? ['too slow'] : [];
  if (report === undefined) return [...faults, 'failed'];
  const shownDown = findNodes(report.nodes.flatMap(({ id, up }) => (up ? [] : id)).join(' '));
  for (const id of shownDown)
    if (id !== sick?.id || sick.mayBeDown !== true) faults.push(`shows ${id} as down`);
  if (sick === undefined) return faults;

  const sentences = [...report.findings.map(({ summary }) => summary), ...report.advice];
  const aboutSick = sentences.filter((sentence) => findNodes(sentence).includes(sick.id));
  if (aboutSick.length === 0) faults.push(`does not name ${sick.id}`);
  else if (!aboutSick.some((sentence) => sick.cause.test(withoutPaths(sentence))))
    faults.push('no true cause');

  const blamed = new Set([
    ...report.findings.flatMap(({ node = '' }) => findNodes(node)),
    ...report.advice.flatMap((sentence) => findBlamed(sentence, sick.id)),
  ]);
  for (const id of blamed) if (id !== sick.id && id !== sick.otherEnd) faults.push(`blames ${id}`);
  return faults;
}

/** Advice that names the sick node may name others as witnesses. It blames one only as its subject: "n2 is unreachable from n1". */
function findBlamed(advice: string, sickId: string): readonly string[] {
  if (!faultWords.test(withoutPaths(advice))) return [];
  const named = findNodes(advice);
  return named.includes(sickId) ? findNodes(/^\S+ (?:is|was)\b/.exec(advice)?.[0] ?? '') : named;
}

/** The nodes that a text names. A worker, such as `n1-2`, stands for its node. */
function findNodes(text: string): readonly string[] {
  return [...new Set(withoutPaths(text).match(/\b[nu]\d+\b/g))];
}

/** The words in a file's path or a link to the manual state nothing. */
function withoutPaths(text: string): string {
  return text.replaceAll(/\S*\/\S*/g, '');
}
