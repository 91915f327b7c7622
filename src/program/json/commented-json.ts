/** Supports hand-written JSON, which may have comments and trailing commas. */

const comments = /"(?:[^"\\]|\\.)*"|\/\/.*|\/\*[^]*?\*\//g;
const lastCommas = /"(?:[^"\\]|\\.)*"|(?<![[{,]\s*),(?=\s*[}\]])/g;

/** Replaces comments and trailing commas with spaces, so that parse errors still report the original position. */
export function plainJson(text: string): string {
  return withoutComments(text).replaceAll(lastCommas, blank);
}

/** Replaces comments with spaces. */
export function withoutComments(text: string): string {
  return text.replaceAll(comments, blank);
}

function blank(part: string): string {
  return part.startsWith('"') ? part : part.replaceAll(/[^\r\n]/g, ' ');
}
