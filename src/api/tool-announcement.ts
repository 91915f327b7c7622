/**
 * How `export`, `import` and `restore --merge` name themselves for the audit log, since their requests look like any other client's. They
 * send `GET /user` with a header such as `X-Tool: restore --overwrite --db 3`. A client can omit it, so it explains only accidents.
 */

export const toolHeader = 'x-tool';

export type ToolName = 'export' | 'import' | 'restore';

/** The options that say what a tool touches. Only the values of `db` are sent, because the others name keys. */
export interface ToolOptions {
  readonly db?: readonly string[];
  readonly prefix?: readonly string[];
  readonly key?: readonly string[];
  readonly keysFrom?: string;
  readonly overwrite?: boolean;
  readonly dryRun?: boolean;
}

const announcementPattern =
  /^(?:export|import|restore)(?: --(?:prefix|key|keys-from|overwrite|dry-run|db \d\d?)){0,32}$/;

export function formatAnnouncement(tool: ToolName, options: ToolOptions): string {
  const { db = [], prefix = [], key = [], keysFrom, overwrite, dryRun } = options;
  return [
    tool,
    ...(overwrite === true ? ['--overwrite'] : []),
    ...(dryRun === true ? ['--dry-run'] : []),
    // Of a pair such as 0:3, the second number is the cluster's.
    ...db.map((text) => `--db ${Number(text.split(':').at(-1))}`),
    ...(prefix.length > 0 ? ['--prefix'] : []),
    ...(key.length > 0 ? ['--key'] : []),
    ...(keysFrom === undefined ? [] : ['--keys-from']),
  ].join(' ');
}

/** Whether a header is an announcement. No other text of a client may reach the log. */
export function isAnnouncement(header: unknown): header is string {
  return typeof header === 'string' && announcementPattern.test(header);
}
