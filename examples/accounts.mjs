/**
 * Bank accounts: one transaction moves an amount between two accounts and records the transfer in a ledger. No reader sees a partial
 * transfer, and the total balance is preserved even if a client or node fails.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node accounts.mjs ada bob 5
 */
import { connect } from 'mini-dynamo';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
export const db = connect(nodes.split(','), { keysAs: 'text' });
const amountAtFirst = 100;

// Keys that share a {tag} form a key group. Transactions are fastest when all their keys are in one group.
const keyOf = (name) => `{bank}${name}`;

/** Resolves to the remaining balance. */
export async function transfer(from, to, amount) {
  return await db.transact([from, to, 'ledger'].map(keyOf), (bank) => {
    const left = (bank.get(keyOf(from)) ?? amountAtFirst) - amount;
    if (left < 0) throw new Error(`${from} has only ${left + amount}`);
    bank.set(keyOf(from), left);
    bank.set(keyOf(to), (bank.get(keyOf(to)) ?? amountAtFirst) + amount);
    bank.set(keyOf('ledger'), [...(bank.get(keyOf('ledger')) ?? []), { from, to, amount }].slice(-100));
    return left;
  });
}

const [from, to, amount] = process.argv.slice(2);
if (amount !== undefined) console.log(`${from} has ${await transfer(from, to, Number(amount))} left`);
