/** The Dockerfile, checked without docker: a linter and our own rules. `built-image.test.ts` carries out its commands. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { DockerfileParser } from 'dockerfile-ast';
import { validate } from 'dockerfile-utils';
import { parseHealthCheck } from './replayed-image.ts';

const repository = path.join(import.meta.dirname, '../..');
const text = readFileSync(path.join(repository, 'Dockerfile'), 'utf8');
const dockerfile = DockerfileParser.parse(text);

test('the Dockerfile has no mistake that a linter knows', () => {
  assert.deepEqual(validate(text), []);
});

test('every stage starts from the official Node image of the major version that .nvmrc names', () => {
  const major = Number.parseInt(readFileSync(path.join(repository, '.nvmrc'), 'utf8'), 10);
  const images = dockerfile.getFROMs().map((from) => from.getImage());
  assert.deepEqual(new Set(images), new Set([`node:${major}-trixie-slim`]));
});

test('the image runs the node as an unprivileged user, and has a health check', () => {
  const users = dockerfile.getInstructions().filter((instruction) => instruction.getKeyword() === 'USER');
  assert.deepEqual(
    users.map((user) => user.getArgumentsContent()),
    ['1000'],
  );
  assert.equal(dockerfile.getHEALTHCHECKs().length, 1);
  assert.equal(parseHealthCheck(text)[0], 'node');
});
