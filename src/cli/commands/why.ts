/** `mini-dynamo why <key>`: shows which version of a key each replica has, how the replica received it, and any pending hints. */

import { chooseNode, clientCommand, type ClientOptions } from '../options/client-command.ts';
import { withExamples } from '../options/command-options.ts';
import { ask, nodeAt } from '../../program/api-client/typed-request.ts';
import { say } from '../../program/terminal.ts';
import { whyText } from '../output/why-text.ts';

interface WhyOptions extends ClientOptions {
  readonly json?: boolean;
}

export const whyCommand = withExamples(
  clientCommand('why')
    .description("show each replica's version of a key, how the replica received it, and any pending hints")
    .argument('<key>', 'the key, as UTF-8')
    .option('--json', 'print the reply of the node as JSON')
    .action(why),
  [
    ['why cart/1', ''],
    ['why cart/1 --json', ''],
  ],
);

async function why(key: string, options: WhyOptions): Promise<void> {
  const answer = await ask(nodeAt(await chooseNode(options)), 'GET /debug/why', { query: { key } });
  say(options.json === true ? JSON.stringify(answer, undefined, 2) : whyText(answer));
}
