import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { decodeSiblings, siblingsContentType } from '../core/siblings/sibling-codec.ts';
import { ExpiredFieldFilter } from './expired-field-filter.ts';

test('an export leaves out an expired sibling, and keeps the causal context', async (context) => {
  const http = await startHarness(context, { siblings: [{ prefix: 'cart:', redis: 'refuse' }] });
  const { node } = http;
  await http.request('PUT', `/kv/cart:1?expires_at=${node.wallMs + 10}`, { body: 'brief' });
  for (const body of ['apples', 'pears']) await http.request('PUT', '/kv/cart:1', { body });
  node.wallMs += 10;
  const { body: value } = await http.request('GET', '/kv/cart:1', {
    headers: { Accept: siblingsContentType },
  });
  const part = { key: Buffer.from('cart:1'), value, contentType: siblingsContentType, isLast: true };
  const [exported] = new ExpiredFieldFilter().push(part, node.wallMs);
  const state = exported && decodeSiblings(exported.value);
  assert.deepEqual(
    state?.siblings.map((sibling) => Buffer.from(sibling.value).toString()),
    ['apples', 'pears'],
  );
  assert.deepEqual(state.causalContext, decodeSiblings(value)?.causalContext);
});
