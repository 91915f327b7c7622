/** Finds the boundaries of RESP2 and RESP3 replies in a latin1 string. */

/** Returns the end offset of the reply that begins at `start`, or -1 if the reply is incomplete. */
export function replyEnd(text: string, start: number): number {
  const lineEnd = text.indexOf('\r\n', start);
  if (lineEnd < 0) return -1;
  const count = Number(text.slice(start + 1, lineEnd));
  switch (text[start]) {
    case '+':
    case '-':
    case ':':
    case '_':
    case '#':
    case '(':
    case ',':
      return lineEnd + 2;
    case '$':
    case '=': {
      const end = count < 0 ? lineEnd + 2 : lineEnd + 4 + count;
      return end <= text.length ? end : -1;
    }
    case '*':
    case '~':
    case '>':
    case '%': {
      let end = lineEnd + 2;
      for (let items = text[start] === '%' ? count * 2 : count; items > 0 && end >= 0; items--) {
        end = replyEnd(text, end);
      }
      return end;
    }
    default:
      throw new Error(`no reply starts with ${JSON.stringify(text.slice(start, start + 40))}`);
  }
}
