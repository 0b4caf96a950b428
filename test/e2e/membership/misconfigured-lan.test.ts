/** Tests that nodes started with only `funknode --zeroconf` report a LAN on which they cannot reach each other. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { skipWithout } from '../../peers/peer.ts';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import {
  E2E_TIMEOUT_MS,
  freshClusterName,
  FUNKCTL,
  type LogLine,
  type NodeProcess,
  Scratch,
} from '../support/node-process.ts';

const DROP_GOSSIP = 'table ip host { chain c { type filter hook input priority 0; th dport 7946 drop; }; }';

function says(text: string): (line: LogLine) => boolean {
  return ({ event, fields }) => event === 'health' && String(fields['text']).includes(text);
}

/** Runs a Node.js program in a namespace, and returns its output. */
function runIn(netns: string, ...args: readonly string[]): string {
  const options = { encoding: 'utf8', timeout: E2E_TIMEOUT_MS } as const;
  return spawnSync('ip', ['netns', 'exec', netns, process.execPath, ...args], options).stdout;
}

describe('a LAN that is not set up right', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  it('is reported while firewalls admit mDNS but drop gossip', async () => {
    using namespaces = new Namespaces(2);
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const hosts = [1, 2].map((at) => namespaceOf(namespaces.prefix, at));
    for (const netns of hosts) execFileSync('ip', ['netns', 'exec', netns, 'nft', '-f', '-'], { input: DROP_GOSSIP });
    const nodes = hosts.map((netns, at) => scratch.start({ id: `n${at + 1}`, cluster, interface: null, netns }));
    const [first, second] = nodes as [NodeProcess, NodeProcess];
    const text = `n1 discovered n2 at ${addressOf(2)}:7946 through mDNS, but cannot reach it`;
    await first.waitFor('the warning', says(text));
    await second.waitFor('the warning', says(`n2 discovered n1 at ${addressOf(1)}:7946`));

    const netns = hosts[0] as string;
    const funkctl = (verb: string): string => runIn(netns, FUNKCTL, '--endpoint', addressOf(1), verb);
    assert.match(funkctl('status'), new RegExp(`Problem: +${text}`));
    assert.match(funkctl('check'), new RegExp(`WARNING +network: ${text}`));
    const metrics = runIn(
      netns,
      '-e',
      `fetch('http://127.0.0.1:7950/metrics').then((r) => r.text()).then(console.log)`,
    );
    assert.ok(metrics.includes(`funknode_health_discovered_unreachable{peer="n2",address="${addressOf(2)}:7946"} 1`));

    for (const host of hosts) execFileSync('ip', ['netns', 'exec', host, 'nft', 'delete', 'table', 'ip', 'host']);
    await Promise.all(nodes.map((node) => node.operationalUnder({ owners: 2 })));
    await first.waitFor('the end of the warning', says('no longer observes'));
    assert.doesNotMatch(funkctl('status'), /mDNS/);
  });
});
