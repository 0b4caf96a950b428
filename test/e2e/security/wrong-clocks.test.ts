/** Nodes and clients whose clocks are wrong by weeks. Each refusal must name the clock, and end when it is corrected. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { connectKv, connectManagement } from '../../../src/client.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, FUNKCTL, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';
import { skipWithoutPreload } from '../support/unsynced.ts';
import { WrongClock } from '../support/wrong-clock.ts';

const MANAGEMENT = 'ep.clusterfunk.management';
const NAMES_CLOCK = /according to (?:this machine|the node)'s clock, which shows \d{4}-/;
const WRONG_ADVICE = /log in|login|[Cc]heck the firewall/;
/** Far less than the 5 minutes that a node once took, with a margin for a busy machine. */
const RECOVERY_MS = 30_000;

/** Resolves with the error message of a read through `funkctl`, or with an empty string if it succeeds. */
async function refusal(node: NodeProcess, env: object): Promise<string> {
  const args = [FUNKCTL, '--endpoint', await node.endpoint(MANAGEMENT), 'status'];
  const { promise, resolve } = Promise.withResolvers<string>();
  execFile(process.execPath, args, { env: { ...process.env, ...env }, timeout: E2E_TIMEOUT_MS }, (error) =>
    resolve(error?.message ?? ''),
  );
  return await promise;
}

function assertNamesClock(message: string): void {
  assert.match(message, NAMES_CLOCK);
  assert.doesNotMatch(message, WRONG_ADVICE);
}

function untilLogged(node: NodeProcess, expected: RegExp, from = 0, ms = E2E_TIMEOUT_MS): Promise<void> {
  return until(String(expected), () => expected.test(node.output.slice(from)) || node.output, ms);
}

describe('a wrong clock', { skip: skipWithoutPreload() }, () => {
  it('on a client is named, unless it makes no difference', async () => {
    await using scratch = new Scratch();
    const clock = new WrongClock();
    const secret = { FUNKNODE_SECRET: randomBytes(32).toString('base64') };
    const admin = adminEnvironment(scratch);
    const withSecret = scratch.start({ id: 's1', cluster: freshClusterName(), args: ['--bootstrap'], env: secret });
    const withTokens = scratch.start({ id: 't1', cluster: freshClusterName(), args: ['--secure'], env: admin });
    await Promise.all([withSecret.waitForState('Operational'), securedStart(scratch, withTokens)]);
    for (const days of [-30, 30, 200]) {
      clock.setDaysAhead(days);
      const messages = [
        await refusal(withSecret, { ...secret, ...clock.env }),
        await refusal(withTokens, { ...admin, ...clock.env }),
      ];
      if (days === 30) assert.deepEqual(messages, ['', '']);
      else for (const message of messages) assertNamesClock(message);
    }
  });

  it('on a running node is named to its clients, which get in again once it is corrected', async () => {
    await using scratch = new Scratch();
    const clock = new WrongClock();
    const admin = adminEnvironment(scratch);
    const env = { ...admin, ...clock.env };
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--secure'], env });
    const { credentials } = await securedStart(scratch, node);
    const address = await node.endpoint(MANAGEMENT);
    const token = (await funkctlAsAdmin(scratch, node, 'token', 'create', 'ann', '--permission', 'read')).out.trim();

    clock.setDaysAhead(2);
    const useToken = async (): Promise<unknown> => {
      const { authorities, domain } = credentials;
      using client = await connectManagement(address, { credentials: { authorities, domain, token } });
      return await client.status();
    };
    await assert.rejects(useToken(), NAMES_CLOCK);

    for (const days of [-30, 200]) {
      const from = node.output.length;
      clock.setDaysAhead(days);
      await untilLogged(node, /renewed this node's certificate/, from, RECOVERY_MS);
      assertNamesClock(await refusal(node, admin));
      await using kv = connectKv(address, { credentials });
      await assert.rejects(kv.put('order', 'paid'), NAMES_CLOCK);
      clock.setDaysAhead(0);
      await until('funkctl gets in', async () => (await refusal(node, admin)) || true, RECOVERY_MS);
      await kv.put('order', 'paid');
    }
  });

  it('on a node with a token is named at its first start and at later ones, and the node recovers', async (test) => {
    await using scratch = new Scratch();
    const clock = new WrongClock();
    const cluster = freshClusterName();
    const first = scratch.start({ id: 'n1', cluster, args: ['--secure'], env: adminEnvironment(scratch) });
    const { token } = await securedStart(scratch, first);
    const gossip = await first.endpoint('ep.serf');
    const start = (id: string, days: number, ...args: string[]): NodeProcess => {
      clock.setDaysAhead(days);
      return scratch.start({ id, cluster, args: ['--join', gossip, ...args], env: clock.env });
    };
    const recover = async (node: NodeProcess, says: RegExp): Promise<void> => {
      await untilLogged(node, says);
      const [from, startedAt] = [node.output.length, performance.now()];
      clock.setDaysAhead(0);
      await untilLogged(node, /"Operational"/, from, RECOVERY_MS);
      test.diagnostic(`${says}: recovered in ${Math.round(performance.now() - startedAt)} ms`);
      assert.doesNotMatch(node.output, WRONG_ADVICE);
      await kill(node);
    };
    const joining = ['--token', token];
    await recover(start('n2', -30, ...joining), NAMES_CLOCK);
    await recover(start('n2', -30), /this node's clock is (?:29|30)d \w+ behind/);
    await recover(start('n2', 200), /this node's clock is (?:199|200)d \w+ ahead/);

    // A non-voter cannot sign its own certificate.
    const role = ['--role', 'non-voter'];
    await recover(start('n3', 200, ...role, ...joining), NAMES_CLOCK);
    const expired = start('n3', 200, ...role);
    await expired.ended;
    assert.match(expired.output, /'s clock, which shows .*: correct the clock if it is wrong/);
    const ahead = start('n3', 60, ...role);
    await untilLogged(ahead, /renewed this node's certificate.*The clock on n3/s);
    assert.equal(ahead.output.match(/"msg":"renewed this node's certificate/g)?.length, 1);
  });
});
