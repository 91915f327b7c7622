/** Reads declaration files as the compiler emits them: without comments, and with each statement at the start of a line. */

import { readFileSync } from 'node:fs';
import path from 'node:path';

interface Declaration {
  readonly file: string;
  readonly name: string;
  readonly text: string;
}

const declarationPattern =
  /^(?:export )?(?:declare )?(?:abstract )?(?:interface|type|class|function|const) (\w+)/;
const importPattern = /^(?:import|export) (?:type )?\{(.*)\} from ['"](\..*)\.[jt]s['"]/;

/** The types that the exports of these files mention, but that none of the files exports. */
export function listHiddenTypes(entryFiles: readonly string[]): readonly string[] {
  const exported = entryFiles.flatMap((file) =>
    readStatements(file)
      .filter((text) => text.startsWith('export '))
      .flatMap(listNames)
      .flatMap((name) => findDeclarations(file, name)),
  );
  const hidden = exported.flatMap((user) =>
    [...new Set(user.text.match(/\b[A-Z]\w*/g))]
      .flatMap((name) => findDeclarations(user.file, name))
      .filter(({ file, name }) => !exported.some((other) => other.file === file && other.name === name))
      .map(({ file, name }) => `${name} of ${path.basename(file)}, in ${user.name}`),
  );
  return [...new Set(hidden)];
}

function readStatements(file: string): readonly string[] {
  return readFileSync(file, 'utf8').split(/^(?=\w)/m);
}

/** The names that a statement declares, imports or exports. */
function listNames(text: string): readonly string[] {
  const names = declarationPattern.exec(text)?.[1] ?? importPattern.exec(text)?.[1];
  return names?.match(/\b(?!type\b)\w+/g) ?? [];
}

function findDeclarations(file: string, name: string): readonly Declaration[] {
  return readStatements(file)
    .filter((text) => listNames(text).includes(name))
    .flatMap((text) => {
      const source = importPattern.exec(text)?.[2];
      return source === undefined
        ? [{ file, name, text }]
        : findDeclarations(path.join(file, '..', `${source}.d.ts`), name);
    });
}
