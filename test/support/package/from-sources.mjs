/** Lets an example that runs in a checkout import the package by its name: `node --import` this file. */

import { registerHooks } from 'node:module';

/** @type {Readonly<Record<string, string>>} */
const sources = {
  'mini-dynamo': 'client/client.ts',
  'mini-dynamo/node': 'server/start-node.ts',
  'mini-dynamo/testing': 'testing/test-cluster.ts',
};

registerHooks({
  resolve(specifier, context, next) {
    const source = sources[specifier];
    if (source === undefined) return next(specifier, context);
    return { url: new URL(`../../../src/${source}`, import.meta.url).href, shortCircuit: true };
  },
});
