/** Tests failure detection between hosts, whose kernels limit the rate of ICMP messages and may run a firewall. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { skipWithout } from '../../peers/peer.ts';
import { Lan, logs } from '../support/lan.ts';
import { addressOf, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

/** Three nodes need a few probe intervals and the suspicion timeout of 4 s to detect a failure in the regular way. */
const SUSPICION_MS = 4_000;
const DETECTION_MS_MAX = 12_000;
const FAILED = /member \w+ has failed/;

function nft(lan: Lan, at: number, command: string): string {
  return execFileSync('ip', ['netns', 'exec', namespaceOf(lan.namespaces.prefix, at), 'nft', command], {
    encoding: 'utf8',
  });
}

function filter(lan: Lan, at: number, hook: 'input' | 'output', rules: readonly string[]): void {
  nft(lan, at, `table ip wall { chain c { type filter hook ${hook} priority 0; ${rules.join('; ')}; }; }`);
}

describe('gossip between hosts', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  for (const refusals of ['rate-limited', 'all lost'])
    it(`detects a killed node if its host's ICMP messages are ${refusals}`, async () => {
      await using lan = new Lan(3);
      const [victim, ...others] = [await lan.serve(1), await lan.serve(2), await lan.serve(3)] as const;
      if (refusals === 'all lost') filter(lan, 1, 'output', ['ip protocol icmp drop']);
      const killedAt = performance.now();
      victim.kill();
      for (const node of others) await logs(node, FAILED);
      const tookMs = performance.now() - killedAt;
      assert.ok(tookMs < SUSPICION_MS, `the detection took ${tookMs} ms`);
    });

  it('detects a host that is unplugged when its lease ends', async () => {
    await using lan = new Lan(3);
    // An adaptive timing would lengthen the lease on a busy machine.
    const others = [await lan.serve(1, ['--lease', '2700ms']), await lan.serve(2)];
    await lan.serve(3);
    await lan.expect(1, 'check', /1 of 3 voters can fail/);
    lan.namespaces.unplug(3);
    const unpluggedAt = performance.now();
    for (const node of others) await logs(node, FAILED);
    const tookMs = performance.now() - unpluggedAt;
    assert.ok(tookMs < SUSPICION_MS, `the detection took ${tookMs} ms`);
  });

  const [from2, reset] = [`ip saddr ${addressOf(2)}`, 'ip protocol tcp counter reject with tcp reset'];
  for (const [what, rules] of [
    ['all traffic from one member', [`${from2} ${reset}`, `${from2} counter reject`]],
    ['TCP from all members', [reset]],
    ['UDP from all members', ['ip protocol udp counter reject']],
  ] as const)
    it(`fails no member if a firewall rejects ${what}`, async () => {
      await using lan = new Lan(3);
      const nodes = [await lan.serve(1), await lan.serve(2), await lan.serve(3)];
      await lan.expect(1, 'check', /1 of 3 voters can fail/);
      filter(lan, 1, 'input', rules);
      await sleep(DETECTION_MS_MAX);
      assert.match(nft(lan, 1, 'list ruleset'), /counter packets [1-9]/);
      for (const { output } of nodes) assert.doesNotMatch(output, FAILED);
    });
});
