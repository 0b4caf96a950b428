/** Tests which hosts mDNS communicates with, and what it tells them, on real links in network namespaces. */
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { skipWithout } from '../../peers/peer.ts';
import {
  addOtherNetwork,
  addressOf,
  cutOff,
  namespaceOf,
  Namespaces,
  skipWithoutNamespaces,
} from '../support/network-namespaces.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';

const PROGRAM: string = fileURLToPath(new URL('../programs/mdns-links.js', import.meta.url));

function command({ prefix }: Namespaces, at: number, args: readonly string[]): string[] {
  return ['netns', 'exec', namespaceOf(prefix, at), process.execPath, PROGRAM, ...args];
}

async function run(namespaces: Namespaces, at: number, ...args: readonly string[]): Promise<unknown> {
  const { stdout } = await promisify(execFile)('ip', command(namespaces, at, args), { timeout: E2E_TIMEOUT_MS });
  return JSON.parse(stdout);
}

/** Starts a node at each address, and resolves with the first peer that each finds. They stop with the namespaces. */
function startNodes(namespaces: Namespaces, addresses: readonly string[]): Promise<unknown[]> {
  return Promise.all(
    addresses.map(async (address, index) => {
      const args = command(namespaces, index + 1, ['node', `n${index + 1}`, address]);
      const { stdout } = spawn('ip', args, { stdio: ['ignore', 'pipe', 'inherit'] });
      const [chunk] = await once(stdout, 'data', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
      return JSON.parse(String(chunk).split('\n')[0] ?? '');
    }),
  );
}

/** The nodes would otherwise also find each other through their link-local IPv6 addresses. */
function removeIPv6({ prefix }: Namespaces): void {
  const disable = 'echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6';
  for (const at of [1, 2]) execFileSync('ip', ['netns', 'exec', namespaceOf(prefix, at), 'sh', '-c', disable]);
}

describe('mDNS on a real link', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  it('accepts multicast from another subnet, but not unicast', async () => {
    using namespaces = new Namespaces(2);
    const one = addressOf(1);
    const two = '10.93.0.2';
    namespaces.readdress(2, addressOf(2), two);
    removeIPv6(namespaces);
    for (const at of [1, 2])
      execFileSync('ip', ['-n', namespaceOf(namespaces.prefix, at), 'route', 'add', 'default', 'dev', 'eth0']);
    assert.deepEqual(await startNodes(namespaces, [one, two]), [two, one]);
    assert.equal(await run(namespaces, 2, 'query', two, two, '50000'), true);
    assert.equal(await run(namespaces, 1, 'query', one, two, '3000'), false);
  });

  it('sends known answers only on the link where it received them', async () => {
    using namespaces = new Namespaces(2);
    addOtherNetwork(namespaces.prefix, 2);
    removeIPv6(namespaces);
    await startNodes(namespaces, [addressOf(1), addressOf(2)]);
    // The other node's queries would suppress this node's.
    cutOff({ prefix: namespaces.prefix, at: 2, hook: 'input', others: [1] });
    const known = await Promise.all([addressOf(2), '10.92.0.2'].map((from) => run(namespaces, 2, 'known', from)));
    assert.deepEqual(known, [1, 0]);
  });
});
