/**
 * Tree-shakes the compiler's declaration files, so that the package declares only what its exports refer to.
 *
 * It relies on the layout of the compiler's output, in which only top-level statements start with a keyword in the first column. It errs
 * on the side of keeping: any word outside a comment counts as a reference, and a statement that it cannot name stays in its file.
 *
 * Declaration bundlers such as API Extractor would add a second TypeScript compiler to every install from git.
 */

import path from 'node:path';

/**
 * @typedef {object} Statement
 * @property {string} text with its leading comments
 * @property {string | undefined} name the name that it declares, imports or re-exports
 * @property {string} [importedName] the same name in the module that it comes from
 */

const comments = /\/\*.*?\*\//gs;
const statementStart = /^(?:\/\*(?:(?!\*\/).)*\*\/\r?\n)*(?:import|export|declare|interface|type) /gms;
const declaredName = /^(?:export |declare |abstract )*(?:class|const|function|interface|type) ([\w$]+)/;
const namedBindings = /^((?:import|export)(?: type)?) \{(.*)\} (from .*)$/s;
const relativeModule = /(?:from |import\()['"](\..*?)\.[jt]s['"](?:\)\.([\w$]+))?/g;

/**
 * Returns the text of each file that the entry points need, by its path.
 * @param {readonly string[]} entryFiles paths with forward slashes
 * @param {(file: string) => string} readFile
 * @returns {Map<string, string>}
 */
export function selectPublicDeclarations(entryFiles, readFile) {
  /** @type {Map<string, Statement[]>} */
  const files = new Map();
  /** @type {Set<Statement>} */
  const kept = new Set();

  /**
   * Keeps the statements of a name, or the whole file if no name is given, and all that they refer to.
   * @param {string} file
   * @param {string} [name]
   */
  function keep(file, name) {
    const statements = files.get(file) ?? parseStatements(readFile(file));
    files.set(file, statements);
    for (const statement of statements) {
      const isNeeded = name === undefined || statement.name === undefined || statement.name === name;
      if (!isNeeded || kept.has(statement)) continue;
      kept.add(statement);
      const code = statement.text.replaceAll(comments, '');
      for (const [, target, member = statement.importedName] of code.matchAll(relativeModule))
        keep(path.posix.join(path.posix.dirname(file), `${target}.d.ts`), member);
      if (statement.importedName === undefined)
        for (const [word] of code.matchAll(/[\w$]+/g)) keep(file, word);
    }
  }

  for (const file of entryFiles) keep(file);
  return new Map(
    Array.from(files, ([file, statements]) => [
      file,
      statements.map((statement) => (kept.has(statement) ? statement.text : '')).join(''),
    ]),
  );
}

/**
 * Splits a file into statements. An import or re-export of several names becomes one statement for each.
 * @param {string} source
 * @returns {Statement[]}
 */
function parseStatements(source) {
  const starts = [0, ...Array.from(source.matchAll(statementStart), ({ index }) => index)];
  return starts.flatMap((start, position) => {
    const text = source.slice(start, starts[position + 1]);
    const code = text.replaceAll(comments, '').trim();
    const [, keyword, bindings, origin] = namedBindings.exec(code) ?? [];
    if (bindings === undefined) return [{ text, name: declaredName.exec(code)?.[1] }];
    return Array.from(
      bindings.matchAll(/(?:type )?([\w$]+)(?: as ([\w$]+))?/g),
      ([binding, importedName = '', name = importedName]) => ({
        text: `${keyword} { ${binding} } ${origin}\n`,
        name,
        importedName,
      }),
    );
  });
}
