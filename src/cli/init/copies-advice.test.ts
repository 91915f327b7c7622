import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { parseNodesFile } from '../../config/nodes-file.ts';
import { formatCopiesAdvice } from './copies-advice.ts';

test('the lines to paste list the machines of every earlier --add, once there are three', async (context) => {
  const folder = await temporaryFolder(context);
  const founder = { id: 'a', addr: 'a:9001', weight: 2 };
  const format = (...added: object[]): string =>
    `\uFEFF// shop\r\n${JSON.stringify({ nodes: [founder, ...added], n: 1, r: 1, w: 1 })}`;
  const add = async (id: string, text = format({ id, addr: `${id}:9001` })): Promise<string> => {
    await mkdir(join(folder, id));
    await writeFile(join(folder, id, `${id}.crt`), '');
    await writeFile(join(folder, id, 'nodes.json'), text);
    return (await formatCopiesAdvice(folder)) ?? '';
  };
  await writeFile(join(folder, 'nodes.json'), format());
  assert.match(await add('b'), /keeps 1 copy .*\nWith three machines/);
  assert.match(await add('invalid', '{}'), /With three machines/);
  const [, lines, downtime = ''] = (await add('c')).split('\n\n');
  assert.match(downtime, /^Requests fail from the restart until the data is copied/);
  const { nodes, config } = parseNodesFile(`{${lines}}`, 'nodes.json');
  assert.deepEqual(
    [nodes.map(({ id, weight }) => id + weight).join(), config.quorum],
    ['a2,b1,c1', { n: 3, r: 2, w: 2 }],
  );
  await writeFile(join(folder, 'nodes.json'), `{${lines}}`);
  assert.equal(await formatCopiesAdvice(folder), undefined);
});
