/** Tests what an administrator other than `root` sees during an election, and without a quorum. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Lan, logs } from '../support/lan.ts';
import { addressOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const CALLER = fileURLToPath(new URL('../programs/privileged-caller.js', import.meta.url));

it('an election fails no call, and a lost quorum is critical', { skip: skipWithoutNamespaces() }, async () => {
  await using lan = new Lan(4);
  const options = (at: number): string[] => ['--node-id', `n${at}`, '--min-voters', '3'];
  const nodes = [await lan.serve(1, [...options(1), '--secure', '--bootstrap'])];
  const token = ['--token', ...(await lan.expect(1, 'token create', /fnk1-\S+/))];
  for (const at of [2, 3]) nodes.push(await lan.serve(at, [...options(at), ...token]));
  nodes.push(await lan.serve(4, ['--role', 'non-voter', ...token]));
  const [login] = await lan.expect(1, 'token create ada --permission admin', /fnk1-\S+/);
  await lan.expect(2, `login --token ${login}`, /Logged in/);

  for (const signal of ['SIGSTOP', 'SIGKILL'] as const) {
    await lan.expect(2, 'check', /1 of 3 voters can fail/);
    const leader = Number((await lan.expect(2, 'members', /^n(\d) +Leader/m))[1]);
    const others = [1, 2, 3, 4].filter((at) => at !== leader).map(addressOf);
    const caller = lan.spawn(2, [CALLER, `${lan.home(2)}/.config/funkctl/clusterfunk.json`, ...others]);
    await logs(caller, /connected/);
    nodes[leader - 1]?.signal(signal);
    assert.equal(await caller.exitCode(60_000), 0, caller.output);
    nodes[leader - 1]?.signal('SIGCONT');
  }

  await Promise.all(nodes.map((node) => node[Symbol.asyncDispose]()));
  await logs(lan.start(2, options(2)), /with (its|their) data/);
  for (const where of [[], ['--endpoint', addressOf(2)], ['--endpoint', `${addressOf(2)},${addressOf(3)}`]])
    assert.match(await lan.run(2, 'funkctl', ...where, 'check'), /^FUNKNODE CRITICAL .*no leader/);
});
