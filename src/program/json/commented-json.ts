/** Supports hand-written JSON, which may have comments and trailing commas. */

const commentPattern = /"(?:[^"\\]|\\.)*"|\/\/.*|\/\*[^]*?\*\//g;
const trailingCommaPattern = /"(?:[^"\\]|\\.)*"|(?<![[{,]\s*),(?=\s*[}\]])/g;

/** Replaces comments and trailing commas with spaces, so that parse errors still report the original position. */
export function toStrictJson(text: string): string {
  return withoutComments(text).replaceAll(trailingCommaPattern, blankUnlessString);
}

/** Replaces comments with spaces. */
export function withoutComments(text: string): string {
  return text.replaceAll(commentPattern, blankUnlessString);
}

function blankUnlessString(token: string): string {
  return token.startsWith('"') ? token : token.replaceAll(/[^\r\n]/g, ' ');
}
