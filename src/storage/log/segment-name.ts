/**
 * The file names of log segments: `log/<first id>-<last id>.<generation>.seg`.
 *
 * The name repeats the ids and the generation from the segment header, so recovery can list and order the segments without reading them.
 */

export const logDirectory = 'log';

/** The range of segment ids that a file covers, and its generation, which increases with each compaction. */
export interface SegmentName {
  readonly firstId: number;
  readonly lastId: number;
  readonly generation: number;
}

export function segmentPath(name: SegmentName): string {
  return `${logDirectory}/${formatId(name.firstId)}-${formatId(name.lastId)}.${name.generation}.seg`;
}

/** Parses a file name without its folder; undefined if it is not the name of a segment. */
export function parseSegmentName(name: string): SegmentName | undefined {
  const match = /^(\d{8,10})-(\d{8,10})\.(\d{1,9})\.seg$/.exec(name);
  if (match === null) return undefined;
  const firstId = Number(match[1]);
  const lastId = Number(match[2]);
  if (firstId > lastId || lastId > 0xffff_ffff) return undefined;
  return { firstId, lastId, generation: Number(match[3]) };
}

/** The file name without its folder. */
export function segmentFileName(name: SegmentName): string {
  return segmentPath(name).slice(logDirectory.length + 1);
}

/** Whether compaction has made `output` from `input`, at once or in several steps. */
export function isOutputOf(output: SegmentName, input: SegmentName): boolean {
  return (
    output.generation > input.generation && output.firstId <= input.firstId && input.lastId <= output.lastId
  );
}

function formatId(id: number): string {
  return String(id).padStart(8, '0');
}
