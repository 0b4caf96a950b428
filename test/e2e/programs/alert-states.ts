/**
 * Takes a monitored cluster through the states in `alerts/states.ts`, and prints one line for each. It runs in the
 * bridge's namespace. Its arguments are the namespace prefix, `program` or `embedded`, and the speedup of the rules.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../../src/model/health/finding.ts';
import { diagnoseCluster } from '../../../src/model/health/verdict.ts';
import { toClusterFacts, withMessage } from '../../../src/servers/console/view/cluster-state.ts';
import { withoutSlowMachineWarnings } from '../../support/slow-machine.ts';
import { until } from '../../support/until.ts';
import { Alerting } from '../alerts/alerting.ts';
import { MonitoredCluster, VOTERS } from '../alerts/monitored-cluster.ts';
import { type State, STATES } from '../alerts/states.ts';
import { addressOf } from '../network-namespaces.ts';

const [prefix = '', mode = '', speedup = ''] = process.argv.slice(2);
const SELECTED = new RegExp(process.env['FUNK_TEST_STATES'] ?? '');
const EXIT_CODES = { ok: 0, warning: 1, critical: 2 } as const;
const GRADES = { fault: 'critical', warning: 'warning', notice: 'ok', well: 'ok' } as const;
/** Each state lasts longer than any critical alert needs to fire. */
const HOLD_MS = 150_000 / Number(speedup);
const TIMEOUT_MS = 75_000 + HOLD_MS;

await using cluster = new MonitoredCluster(prefix, mode === 'embedded');
await cluster.form();
await using alerting = new Alerting(cluster, Number(speedup));
for (const state of STATES.filter(({ name, only = mode }) => only === mode && SELECTED.test(name))) {
  await recover();
  const line = await verify(state).catch((error: Error) => {
    process.exitCode = 1;
    return `FAILED: ${error.message}`;
  });
  process.stdout.write(`${state.name}: ${line}\n`);
  await state.undo?.(cluster);
}

/** Retries an assertion until it holds. */
function eventually(what: string, assertion: () => Promise<void>): Promise<void> {
  const check = (): Promise<true | string> =>
    assertion().then(
      () => true,
      (error: Error) => error.message,
    );
  return until(what, check, TIMEOUT_MS);
}

/** Also proves that the reports of the previous state end. */
async function recover(): Promise<void> {
  await cluster.repair();
  await eventually('the cluster is healthy', async () => {
    await cluster.call(1, async (client) => {
      const { leaderId } = (await client.status()).status;
      if (leaderId !== 'n1') await client.stepDown();
      assert.equal(leaderId, 'n1');
      assert.equal((await client.shardMap({ ownersOnly: true })).map?.owners.length, 3);
    });
    assert.equal(await alerting.dashboardShards(), 10_000);
    // Elections are counted over ten minutes, which include earlier states.
    const active = (await alerting.alerts()).filter(({ labels }) => labels.alertname !== 'FunknodeElections');
    assert.equal(active.length, 0, active.map(({ annotations }) => annotations.summary).join('; '));
    const { code, text } = await cluster.check([1]);
    assert.equal(code, 0, text);
  });
}

async function verify(state: State): Promise<string> {
  const { grade, through = VOTERS } = state;
  const startedAt = Date.now();
  await state.cause(cluster);
  const held = sleep(HOLD_MS);
  // The alerts come first, because `check` would make the nodes test their ports early.
  await eventually('the alerts fire', () => verifyAlerts(state));
  const seconds = Math.round((Date.now() - startedAt) / 1_000);
  await Promise.all(through.map((at) => eventually(`the reports of n${at}`, () => verifyReports(state, at))));
  if (through.length < VOTERS.length && !cluster.nodes.has(1))
    assert.equal((await cluster.check(VOTERS)).code, EXIT_CODES[grade]);
  if (cluster.isEmbedded) await eventually('the process warning', async () => verifyWarnings(state));
  await held;
  if (grade !== 'critical') {
    await cluster.withKv(2, (kv) => kv.put('proof', 'writes work'));
    if (state.hidesOwner !== true)
      await eventually('all shards are served', async () => assert.equal(await alerting.dashboardShards(), 10_000));
    assert.deepEqual(await alerting.firedSince(startedAt, grade === 'ok' ? '.*' : 'critical'), []);
  }
  await eventually('the alerts still hold', () => verifyAlerts(state));
  const names = new Set((await alerting.alerts()).map(({ labels }) => labels.alertname.replace('Funknode', '')));
  return `${grade} after ${seconds} s [${[...names]}]`;
}

async function verifyAlerts({ grade, alerts, summary = /^/ }: State): Promise<void> {
  const active = await alerting.alerts();
  const excessive = active.filter(({ labels }) => grade === 'ok' || (grade === 'warning' && labels.severity !== grade));
  assert.equal(excessive.length, 0, excessive.map(({ annotations }) => annotations.summary).join('; '));
  const firing = active.filter(({ state }) => state === 'firing');
  const text = firing
    .map(({ labels, annotations }) => `${labels.alertname} (${labels.severity}): ${annotations.summary}.`)
    .join(' ');
  for (const name of alerts) assert.ok(text.includes(`Funknode${name} `), `${name} is missing from: ${text}`);
  assert.ok(grade === 'ok' || text.includes(`(${grade})`), text);
  assert.match(text, summary);
}

async function verifyReports({ grade, says = /^/, isInStatus }: State, at: number): Promise<void> {
  const verifyFindings = (findings: readonly Finding[]): void => {
    const relevant = findings.filter(({ text }) => !text.startsWith('An overloaded machine'));
    const text = relevant.map((finding) => finding.text).join(' ');
    assert.equal(GRADES[relevant[0]?.severity ?? 'well'], grade, text);
    assert.match(text, says);
  };
  verifyFindings(await consoleFindings(at));
  verifyFindings(JSON.parse((await cluster.funkctl([at], 'top', '--json')).text).findings);
  if (isInStatus) assert.match((await cluster.funkctl([at], 'status')).text, says);
  const { code, text } = await cluster.check([at]);
  assert.equal(code, EXIT_CODES[grade], text);
  assert.match(text, says);
}

function verifyWarnings({ warning, grade }: State): void {
  const emitted = [...cluster.nodes.values()].map(({ lines }) =>
    lines.filter((line) => withoutSlowMachineWarnings(line).includes('FunknodeWarning')),
  );
  for (const lines of emitted) assert.deepEqual(lines, grade === 'ok' ? [] : [...new Set(lines)]);
  if (warning !== undefined) assert.match(emitted.flat().join('\n'), warning);
}

/** Applies the page's own code to the first message of the console's feed. */
async function consoleFindings(at: number): Promise<readonly Finding[]> {
  const { credentials, readToken } = cluster;
  const target = { host: addressOf(at), port: 7950, path: '/console/stream', signal: AbortSignal.timeout(10_000) };
  const headers = { authorization: `Bearer ${readToken}` };
  const request = credentials ? getSecurely({ ...target, headers, ca: [...credentials.authorities] }) : get(target);
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    for await (const line of createInterface(response).on('error', () => undefined)) {
      const state = line.startsWith('data:') ? withMessage(undefined, JSON.parse(line.slice(5))) : undefined;
      if (state !== undefined) return diagnoseCluster(toClusterFacts(state));
    }
    throw new Error(`the console sent no state, with status ${response.statusCode}`);
  } finally {
    request.on('error', () => undefined).destroy();
  }
}
