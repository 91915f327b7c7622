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

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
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
export function lineStyleOf(text: string): LineStyle | undefined {
  if (!isJson(text)) return undefined;
  return (['compact', 'spaced'] as const).find((style) => oneLineJson(text, style) === text);
}

/** Reformats valid JSON as a single line. */
export function oneLineJson(text: string, style: LineStyle): string {
  const blank = style === 'spaced' ? ' ' : '';
  return tokensOf(text)
    .map((each) => (each === ',' || each === ':' ? each + blank : each))
    .join('');
}

/** Pretty-prints single-line JSON. Returns undefined for any other text. */
export function prettyJson(text: string): string | undefined {
  return lineStyleOf(text) === undefined ? undefined : indented(tokensOf(text));
}

/** Parses JSON into a tree. Returns undefined if the JSON is invalid or nested too deeply. */
export function treeOf(text: string): JsonTree | undefined {
  if (!isJson(text)) return undefined;
  const tokens = tokensOf(text).filter((each) => each !== ',' && each !== ':');
  let depth = 0;
  if (tokens.some((each) => (depth += Number(isOpening(each)) - Number(isClosing(each))) > treeDepthMax))
    return undefined;
  let at = 0;
  const next = (): JsonTree => {
    const first = tokens[at++] ?? '';
    if (first !== '[' && first !== '{') return first;
    const items: JsonTree[] = [];
    const fields = new Map<string, JsonTree>();
    while (!isClosing(tokens[at])) {
      if (first === '[') items.push(next());
      else fields.set(normalString(tokens[at++] ?? ''), next());
    }
    at++;
    return first === '[' ? items : fields;
  };
  return next();
}

/** Serialises a tree as compact JSON. `leafText` can rewrite each string, number and literal. */
export function textOfTree(tree: JsonTree, leafText = (leaf: string): string => leaf): string {
  if (typeof tree === 'string') return leafText(tree);
  if (!isFields(tree)) return `[${tree.map((item) => textOfTree(item, leafText)).join()}]`;
  return `{${Array.from(tree, ([name, value]) => `${name}:${textOfTree(value, leafText)}`).join()}}`;
}

export function isFields(tree: JsonTree): tree is ReadonlyMap<string, JsonTree> {
  return tree instanceof Map;
}

/** Normalises the escapes of a string token. Other tokens are returned unchanged. */
export function normalString(leaf: string): string {
  return leaf.startsWith('"') ? JSON.stringify(JSON.parse(leaf)) : leaf;
}

function tokensOf(text: string): readonly string[] {
  return text.match(token) ?? [];
}

/** Indents tokens as `JSON.stringify(value, null, 2)` would. */
function indented(tokens: readonly string[]): string {
  let [text, depth] = ['', 0];
  for (const [at, each] of tokens.entries()) {
    const former = tokens[at - 1];
    if (isClosing(each)) depth--;
    const startsLine = former === ',' || isOpening(former) !== isClosing(each);
    if (startsLine) text += `\n${'  '.repeat(Math.min(depth, indentsMax))}`;
    text += each === ':' ? ': ' : each;
    if (isOpening(each)) depth++;
  }
  return text;
}

function isOpening(each: string | undefined): boolean {
  return each === '[' || each === '{';
}

function isClosing(each: string | undefined): boolean {
  return each === ']' || each === '}';
}
