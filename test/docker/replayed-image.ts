/**
 * Emulates a build of the Dockerfile without Docker. Each stage becomes a folder, in which the COPY and `RUN npm …` instructions are
 * executed.
 *
 * Simplifications:
 * - Instead of installing all dependencies, it links the checkout's `node_modules`.
 * - Other RUN commands are skipped, because they modify users and system folders, which requires a real container.
 * - `.dockerignore` is parsed as an allowlist, the only form that this repository uses.
 */

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { type Copy, DockerfileParser, type From, type Instruction } from 'dockerfile-ast';

export interface ReplayedImage {
  /** The folder of the last stage, which stands for `/` in the image. */
  readonly root: string;
  readonly workingDirectory: string;
  readonly entrypoint: readonly string[];
  readonly command: readonly string[];
}

/** The command that installs all dependencies. `make install` runs the same command with the same lock file. */
const installOfAll = 'npm ci --ignore-scripts';
const build = 'npm run build';

interface Stage {
  readonly name: string;
  readonly root: string;
  workingDirectory: string;
}

/** Returns the command and arguments of the `HEALTHCHECK` instruction. */
export function parseHealthCheck(dockerfile: string): string[] {
  return execForm(/^HEALTHCHECK (?:.*\n)*?.*CMD (\[.*\])$/m.exec(dockerfile)?.[1] ?? '', 'HEALTHCHECK');
}

/** Builds all stages of `<repository>/Dockerfile` inside `folder`. */
export function replayImage(repository: string, folder: string): ReplayedImage {
  const context = path.join(folder, 'context');
  for (const name of contextEntries(repository)) {
    cpSync(path.join(repository, name), path.join(context, name), { recursive: true });
  }
  const dockerfile = DockerfileParser.parse(readFileSync(path.join(repository, 'Dockerfile'), 'utf8'));
  const stages: Stage[] = [];
  let entrypoint: readonly string[] = [];
  let command: readonly string[] = [];
  for (const instruction of dockerfile.getInstructions()) {
    const keyword = instruction.getKeyword();
    if (keyword === 'FROM') {
      const name = (instruction as From).getBuildStage() ?? 'last';
      stages.push({ name, root: path.join(folder, `stage-${name}`), workingDirectory: '/' });
      continue;
    }
    const stage = stages.at(-1);
    assert.ok(stage !== undefined, `${keyword} stands before the first FROM`);
    if (keyword === 'WORKDIR') stage.workingDirectory = wordsOf(instruction)[0] ?? '/';
    if (keyword === 'COPY') copy(instruction as Copy, { stage, stages, context });
    if (keyword === 'RUN') run(instruction, stage, repository);
    const content = instruction.getArgumentsContent() ?? '';
    if (keyword === 'ENTRYPOINT') entrypoint = execForm(content, keyword);
    if (keyword === 'CMD') command = execForm(content, keyword);
  }
  const last = stages.at(-1);
  assert.ok(last !== undefined, 'the Dockerfile has no FROM');
  return { root: last.root, workingDirectory: last.workingDirectory, entrypoint, command };
}

/** A program that runs in the image's working directory. */
export interface ImageProcess {
  /** Waits until the output matches `pattern`, and resolves to the first capture group. Rejects if the process exits first. */
  saysWhere(pattern: RegExp): Promise<string>;
  /** Sends SIGTERM; resolves to the exit code. */
  stop(): Promise<number | null>;
}

/** Starts a program in the image's working directory, as Docker would start the container's main process. */
export function startInImage(image: ReplayedImage, argv: readonly string[]): ImageProcess {
  const [program = '', ...rest] = argv;
  const child = spawn(program, rest, {
    cwd: path.join(image.root, image.workingDirectory),
    env: { ...process.env, NODE_ENV: 'production' },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const ended = once(child, 'close').then(() => child.exitCode);
  let output = '';
  return {
    saysWhere: (pattern) =>
      new Promise((resolve, reject) => {
        const look = (text: string): void => {
          output += text;
          const found = pattern.exec(output)?.[1];
          if (found !== undefined) resolve(found);
        };
        child.stdout.setEncoding('utf8').on('data', look);
        child.stderr.setEncoding('utf8').on('data', look);
        void ended.then((code) =>
          reject(new Error(`${argv.join(' ')} ended with ${String(code)}: ${output}`)),
        );
      }),
    stop: () => {
      child.kill('SIGTERM');
      return ended;
    },
  };
}

function contextEntries(repository: string): string[] {
  const lines = readFileSync(path.join(repository, '.dockerignore'), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
  assert.equal(lines[0], '*', '.dockerignore keeps everything out first');
  return lines.slice(1).map((line) => {
    assert.ok(line.startsWith('!'), `.dockerignore then only lets in, but says ${line}`);
    return line.slice(1);
  });
}

function copy(
  instruction: Copy,
  { stage, stages, context }: { stage: Stage; stages: readonly Stage[]; context: string },
): void {
  const words = wordsOf(instruction).filter((word) => !word.startsWith('--'));
  const target = words.pop();
  assert.ok(target !== undefined && words.length > 0, 'COPY needs a source and a target');
  const from = instruction
    .getFlags()
    .find((flag) => flag.getName() === 'from')
    ?.getValue();
  const source = from === undefined ? context : stages.find(({ name }) => name === from)?.root;
  assert.ok(source !== undefined, `COPY --from=${String(from)} names no earlier stage`);
  const targetPath = path.join(stage.root, path.posix.resolve(stage.workingDirectory, target));
  for (const word of words) {
    const intoFolder = target.endsWith('/');
    const to = intoFolder ? path.join(targetPath, path.posix.basename(word)) : targetPath;
    mkdirSync(path.dirname(to), { recursive: true });
    cpSync(path.join(source, word), to, { recursive: true, verbatimSymlinks: true });
  }
}

function run(instruction: Instruction, stage: Stage, repository: string): void {
  const command = instruction.getArgumentsContent() ?? '';
  const cwd = path.join(stage.root, stage.workingDirectory);
  if (command === installOfAll) {
    for (const name of ['package.json', 'package-lock.json', '.npmrc']) {
      const copied = readFileSync(path.join(cwd, name), 'utf8');
      assert.equal(copied, readFileSync(path.join(repository, name), 'utf8'), name);
    }
    symlinkSync(path.join(repository, 'node_modules'), path.join(cwd, 'node_modules'), 'junction');
    return;
  }
  if (!command.startsWith('npm ')) return;
  // Build without type checking, since the same sources are type-checked separately.
  const result = spawnSync('sh', ['-c', command === build ? `${build} -- --noCheck` : command], {
    cwd,
    encoding: 'utf8',
    env: { ...process.env, npm_config_prefer_offline: 'true', npm_config_loglevel: 'error' },
  });
  assert.equal(result.status, 0, `RUN ${command} in stage ${stage.name}:\n${result.stdout}${result.stderr}`);
}

function execForm(content: string, keyword: string): string[] {
  const parsed: unknown = JSON.parse(content);
  assert.ok(Array.isArray(parsed), `${keyword} is in exec form, so that signals arrive`);
  return parsed.map(String);
}

function wordsOf(instruction: Instruction): string[] {
  return instruction.getArguments().map((argument) => argument.getValue());
}
