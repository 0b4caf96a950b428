/** Real nodes change their timing on request, and keep it across restarts. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterTiming } from '../../../src/client.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

describe('funkctl timing', () => {
  it('changes the timing of a secured cluster through a follower', { timeout: E2E_TIMEOUT_MS }, async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const first = { id: 'n1', cluster, args: ['--bootstrap', '--secure'], env: adminEnvironment(scratch) };
    let n1 = scratch.start(first);
    await n1.waitForState('Operational');
    const { token } = await securedStart(scratch, n1);
    const args = ['--join', await n1.endpoint('ep.serf'), '--token', token];
    const n2 = scratch.start({ id: 'n2', cluster, args });
    await n2.operationalUnder({ owners: 2 });
    assert.match((await funkctlAsAdmin(scratch, n2, 'status')).out, /^Timing: +lease .* \(adaptive\)/m);

    const steady = await funkctlAsAdmin(scratch, n2, 'timing', '--profile', 'steady', '--lease', '7s');
    assert.match(
      steady.out + steady.err,
      /^Timing: lease 7s, heartbeat 100ms, election timeout 1s \(fixed\); .* an operator\n$/,
    );
    await until('the log line', () =>
      n2.lines.some(({ fields }) => /an operator: lease 7s/.test(String(fields['msg']))),
    );
    assert.match((await funkctlAsAdmin(scratch, n2, 'events')).out, /timing was set by an operator: lease 7s/);
    const short = await funkctlAsAdmin(scratch, n2, 'timing', '--lease', '1s');
    assert.match(short.out, /^Warning: lease 1s is too short for an election timeout of 1s/m);

    const invalid = await funkctlAsAdmin(scratch, n2, 'timing', '--heartbeat', '1s');
    assert.equal(invalid.code, 1);
    assert.match(invalid.err, /must be at least five times the heartbeat interval \(1s\)/);
    assert.equal((await funkctlAsAdmin(scratch, n2, 'timing', '--adaptive', '--fixed')).code, 2);

    n1.signal('SIGKILL');
    await n1.ended;
    n1 = scratch.start(first);
    await n1.waitForState('Operational');
    const { leaseMs, isAdaptive, cause } = JSON.parse(
      (await funkctlAsAdmin(scratch, n1, 'timing', '--json')).out,
    ) as ClusterTiming;
    assert.deepEqual({ leaseMs, isAdaptive, cause }, { leaseMs: 1_000, isAdaptive: false, cause: 'operator' });
  });

  it('reports a fixed timing for a cluster that was created with a profile', { timeout: E2E_TIMEOUT_MS }, async () => {
    await using scratch = new Scratch();
    const args = ['--bootstrap', '--raft-profile', 'fast'];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
    await node.waitForState('Operational');
    const timing = async (...words: string[]): Promise<string> =>
      (await funkctlAsAdmin(scratch, node, 'timing', ...words)).out;
    assert.equal(await timing(), 'Timing: lease 900ms, heartbeat 50ms, election timeout 250ms (fixed)\n');
    assert.match(await timing('--adaptive'), /\(adaptive\)/);
  });
});
