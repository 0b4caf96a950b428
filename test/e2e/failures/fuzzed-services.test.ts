/**
 * Runs seeded fuzzers against running nodes, covering the management API, HTTP and the console, Serf RPC, mDNS, gossip
 * and peer links. For a long run, use `FUNKNODE_FUZZ_SECONDS=600 npm run test:long --
 * fuzzed-services`. Set `FUNKNODE_FUZZ_ONLY=gossip,peers` to select fuzzers.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readlinkSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { fuzzSeconds } from '../../fuzz/awkward-values.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const PROGRAM: string = fileURLToPath(new URL('../../fuzz/services/programs/fuzz-services.js', import.meta.url));
const options = { skip: skipWithoutNamespaces(), timeout: 1_000 * (fuzzSeconds() + 600) };

it('no fuzzed request or packet crashes a node or causes an internal error', options, async (test) => {
  using namespaces = new Namespaces(0);
  const args = [PROGRAM, readlinkSync('/proc/self/ns/net'), process.env['FUNKNODE_FUZZ_ONLY'] ?? ''];
  const command = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', ...args];
  const child = spawn('ip', command, { signal: test.signal });
  const [out, err, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  for (const line of out.trimEnd().split('\n')) test.diagnostic(line);
  assert.equal(code, 0, `${out.slice(out.lastIndexOf('seed '))}\n${err}`);
});
