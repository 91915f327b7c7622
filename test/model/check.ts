/**
 * Runs the model checker from the command line. Exits with code 1 if a guarantee is violated with all protocol rules in place.
 *
 *   node test/model/check.ts                                     the configurations of the test, with their numbers of states
 *   node test/model/check.ts 3 consensus DEL+hint+round EXPIRE+round INCR+fast      a custom configuration (configurations.ts)
 *   node test/model/check.ts xy:xy xy:xy xy:                     transactions
 *   node test/model/check.ts direct xy:xy xy:x SET lostDisk      direct commits
 *   node test/model/check.ts query 3/2/2 SET SET GET lostDisk    the timestamp query
 *   node test/model/check.ts pass 3 x y xy                       a read of two keys in one pass
 *   node test/model/check.ts cut xy yz x rewrite                 a read of keys that keep changing
 *   node test/model/check.ts --without W3                        the shortest counter-examples without a rule
 */

import { parseArgs } from 'node:util';
import { allConfigurations, searchConfiguration } from './configurations.ts';
import { removals, searchWithout } from './removed-rules.ts';

const { values, positionals } = parseArgs({
  options: { without: { type: 'string' } },
  allowPositionals: true,
});
const { without } = values;

if (without === undefined) {
  for (const text of positionals.length > 0 ? [positionals.join(' ')] : allConfigurations) {
    const { states, counterExample } = searchConfiguration(text);
    console.log(
      `${text}: ${states.toLocaleString('en')} states, ${counterExample === undefined ? 'all guarantees hold' : `\n${counterExample}`}`,
    );
    if (counterExample !== undefined) process.exitCode = 1;
  }
} else {
  const selected = removals.filter(({ fault }) => fault.startsWith(without));
  if (selected.length === 0) throw new Error(`docs/internals/consensus.md has no rule ${without}`);
  for (const removal of selected)
    console.log(`${removal.fault}\n${searchWithout(removal).counterExample ?? 'No guarantee fails.'}\n`);
}
