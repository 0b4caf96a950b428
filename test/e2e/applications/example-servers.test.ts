/** Runs the example servers unchanged on several hosts, which find each other through mDNS. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { runProgram } from '../../peers/peer.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const PROGRAM = fileURLToPath(new URL('../programs/server-clients.js', import.meta.url));
const EXAMPLES = {
  express: 'forwards each request to the owner, and stops without failing one',
  fastify: 'forwards each request to the owner, and stops without failing one',
  ws: 'joins the members of a room in one process, and disconnects them when it moves',
  chat: 'delivers bursts in order, and keeps its clients through reconnects, a graceful move and a kill',
};

describe('the example servers', () => {
  for (const [name, behavior] of Object.entries(EXAMPLES))
    it(`${name} ${behavior}`, { skip: skipWithoutNamespaces() }, async () => {
      using namespaces = new Namespaces(3);
      const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
      assert.equal(await runProgram('ip', [...inside, namespaces.prefix, name], 240_000), 'passed\n');
    });

  it('the manual shows the whole chat example', () => {
    const chat = readFileSync(join(ROOT, 'examples/chat.ts'), 'utf8');
    assert.ok(readFileSync(join(ROOT, 'docs/guides/chat-server.md'), 'utf8').includes(chat));
  });
});
