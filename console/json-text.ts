/**
 * Formats JSON token by token, which preserves numbers, escapes and the order of fields. `JSON.parse` would round a large number such as
 * 1234567890123456789.
 */

/**
 * A parsed JSON value that keeps its source text. A scalar is its token, an array is a list of items, and an object is a map keyed by
 * quoted field name.
 */
export type JsonTree = string | readonly JsonTree[] | ReadonlyMap<string, JsonTree>;

/** The style of single-line JSON. `compact` has no spaces. `spaced` has a space after each comma and colon, as in Python's output. */
export type LineStyle = 'compact' | 'spaced';

const tokenPattern = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
/** The maximum indentation level. The cap keeps the output size linear in the input size. */
const indentsMax = 32;
/** The maximum nesting depth of a tree. Trees are traversed recursively, so a deeper tree could overflow the stack. */
const treeDepthMax = 500;

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Detects the style of single-line JSON. Returns undefined if the text is invalid or matches neither style exactly. */
export function detectLineStyle(text: string): LineStyle | undefined {
  if (!isJson(text)) return undefined;
  return (['compact', 'spaced'] as const).find((style) => toOneLineJson(text, style) === text);
}

/** Reformats valid JSON as a single line. */
export function toOneLineJson(text: string, style: LineStyle): string {
  const space = style === 'spaced' ? ' ' : '';
  return tokenize(text)
    .map((token) => (token === ',' || token === ':' ? token + space : token))
    .join('');
}

/** Pretty-prints single-line JSON. Returns undefined for any other text. */
export function prettyJson(text: string): string | undefined {
  return detectLineStyle(text) === undefined ? undefined : indentTokens(tokenize(text));
}

/** Parses JSON into a tree. Returns undefined if the JSON is invalid or nested too deeply. */
export function parseJsonTree(text: string): JsonTree | undefined {
  if (!isJson(text)) return undefined;
  const tokens = tokenize(text).filter((token) => token !== ',' && token !== ':');
  let depth = 0;
  if (tokens.some((token) => (depth += Number(isOpening(token)) - Number(isClosing(token))) > treeDepthMax))
    return undefined;
  let at = 0;
  const next = (): JsonTree => {
    const first = tokens[at++] ?? '';
    if (first !== '[' && first !== '{') return first;
    const items: JsonTree[] = [];
    const fields = new Map<string, JsonTree>();
    while (!isClosing(tokens[at])) {
      if (first === '[') items.push(next());
      else fields.set(normalizeString(tokens[at++] ?? ''), next());
    }
    at++;
    return first === '[' ? items : fields;
  };
  return next();
}

/** Serialises a tree as compact JSON. `leafText` can rewrite each string, number and literal. */
export function stringifyJsonTree(tree: JsonTree, leafText = (leaf: string): string => leaf): string {
  if (typeof tree === 'string') return leafText(tree);
  if (!isObjectNode(tree)) return `[${tree.map((item) => stringifyJsonTree(item, leafText)).join()}]`;
  return `{${Array.from(tree, ([name, value]) => `${name}:${stringifyJsonTree(value, leafText)}`).join()}}`;
}

export function isObjectNode(tree: JsonTree): tree is ReadonlyMap<string, JsonTree> {
  return tree instanceof Map;
}

/** Normalises the escapes of a string token. Other tokens are returned unchanged. */
export function normalizeString(leaf: string): string {
  return leaf.startsWith('"') ? JSON.stringify(JSON.parse(leaf)) : leaf;
}

function tokenize(text: string): readonly string[] {
  return text.match(tokenPattern) ?? [];
}

/** Indents tokens as `JSON.stringify(value, null, 2)` would. */
function indentTokens(tokens: readonly string[]): string {
  let [text, depth] = ['', 0];
  for (const [at, token] of tokens.entries()) {
    const previous = tokens[at - 1];
    if (isClosing(token)) depth--;
    const startsLine = previous === ',' || isOpening(previous) !== isClosing(token);
    if (startsLine) text += `\n${'  '.repeat(Math.min(depth, indentsMax))}`;
    text += token === ':' ? ': ' : token;
    if (isOpening(token)) depth++;
  }
  return text;
}

function isOpening(token: string | undefined): boolean {
  return token === '[' || token === '{';
}

function isClosing(token: string | undefined): boolean {
  return token === ']' || token === '}';
}
