/** JSON as people write it in an editor: with comments, and with trailing commas. */

const comments = /"(?:[^"\\]|\\.)*"|\/\/.*|\/\*[^]*?\*\//g;
const lastCommas = /"(?:[^"\\]|\\.)*"|(?<![[{,]\s*),(?=\s*[}\]])/g;

/** The text with spaces in place of comments and trailing commas, so that errors name the right position. */
export function plainJson(text: string): string {
  return withoutComments(text).replaceAll(lastCommas, blank);
}

/** The text with spaces in place of comments. */
export function withoutComments(text: string): string {
  return text.replaceAll(comments, blank);
}

function blank(part: string): string {
  return part.startsWith('"') ? part : part.replaceAll(/[^\r\n]/g, ' ');
}
