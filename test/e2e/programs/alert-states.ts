/**
 * Takes a monitored cluster through the states in `alerts/`, and prints one line for each. It runs in the
 * bridge's namespace. Its arguments are the namespace prefix, the group of states, and the speedup of the rules.
 */
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../../src/model/health/finding.ts';
import { diagnoseCluster } from '../../../src/model/health/verdict.ts';
import { toClusterFacts, withMessage } from '../../../src/servers/console/view/cluster-state.ts';
import { withoutSlowMachineWarnings } from '../../support/slow-machine.ts';
import { until } from '../../support/until.ts';
import { Alerting } from '../alerts/support/alerting.ts';
import { MonitoredCluster, PACKAGE, type Setup, VOTERS } from '../alerts/support/monitored-cluster.ts';
import { type State, STATES, type Step } from '../alerts/support/states.ts';
import { SCENARIOS } from '../alerts/support/incidents.ts';
import { Recorder } from '../alerts/support/recorder.ts';
import { CELLS, type Phase, replay } from '../../servers/metrics/replay.ts';

const [prefix = '', mode = '', speedup = ''] = process.argv.slice(2);
const SELECTED = new RegExp(process.env['FUNK_TEST_STATES'] ?? '');
const EXIT_CODES = { ok: 0, warning: 1, critical: 2 } as const;
const GRADES = { fault: 'critical', warning: 'warning', notice: 'ok', healthy: 'ok' } as const;
/** Each step lasts longer than nodes need to notice a problem. */
const HOLD_MS = 15_000;
/**
 * The nodes do not run faster. In a large store, the leader can take 60 s and two polls of 20 s to find a new queue, and
 * then 60 s and another poll to call it stalled.
 */
const TIMEOUT_MS = 180_000 + 150_000 / Number(speedup);
/** These count over ten minutes, which include earlier states. The replay covers them. */
const TRENDS = /(Elections|Restarting)$/;

interface Site {
  readonly cluster: MonitoredCluster;
  readonly alerting: Alerting;
}

const isSelected = ({ name, only }: State): boolean => (only ?? mode) === mode && SELECTED.test(name);
const scenarios = SCENARIOS[mode];
if (scenarios === undefined) await run(mode === 'embedded' ? { isEmbedded: true } : {}, STATES.filter(isSelected));
else for (const scenario of scenarios.filter(isSelected)) await run(scenario.setup ?? {}, [scenario]);

async function run(setup: Setup, states: readonly State[]): Promise<void> {
  await using cluster = new MonitoredCluster(prefix, setup);
  await cluster.form();
  await using alerting = new Alerting(cluster, Number(speedup));
  for (const state of states) {
    const line = await verify({ cluster, alerting }, state).catch((error: Error) => {
      process.exitCode = 1;
      return `FAILED: ${error.message}`;
    });
    process.stdout.write(`${state.name}: ${line}\n`);
    await state.undo?.(cluster);
  }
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
async function recover(site: Site): Promise<void> {
  const { cluster, alerting } = site;
  await cluster.repair();
  await eventually('the cluster is healthy', async () => {
    await cluster.call(1, async (client) => {
      const { leaderId } = (await client.status()).status;
      if (leaderId !== 'n1') await client.stepDown();
      assert.equal(leaderId, 'n1');
      const { map } = await client.shardMap({ ownersOnly: true });
      assert.ok((map?.owners.length ?? 0) >= Math.min(3, cluster.founders.length));
    });
    assert.ok((await alerting.countScraped()) >= cluster.founders.length);
    await verifyAlerts(site, { grade: 'ok', alerts: [] });
    const { code, text } = await cluster.check([1]);
    assert.equal(code, 0, text);
  });
}

async function verify(site: Site, state: State): Promise<string> {
  await recover(site);
  await state.before?.(site.cluster);
  using recorder = new Recorder(site.cluster);
  const healthy = await recorder.start();
  const phases: Phase[] = [];
  const failures: string[] = [];
  const note = (error: Error): void => void failures.push(error.message);
  for (const step of [state, ...(state.later ?? [])]) {
    if (failures.length > 0) break;
    await verifyStep(site, step).catch(note);
    phases.push({ ...step, frames: await recorder.take() });
  }
  await replay(join(PACKAGE, 'grafana/alerts.yaml'), healthy, phases).catch(note);
  assert.equal(failures.length, 0, failures.join('\n'));
  return `${phases.map(({ grade, alerts }) => `${grade} [${alerts}]`).join(', then ')} in ${CELLS.length} replays`;
}

async function verifyStep(site: Site, step: Step): Promise<void> {
  const { cluster, alerting } = site;
  const { cause } = step;
  if (typeof cause === 'string') {
    const alert = (await alerting.alerts()).find(({ labels }) => labels.alertname === `Funknode${cause}`);
    const advice = alert?.annotations.description ?? '';
    await cluster.follow(
      /(?:: |`)((?:funkctl|etcdctl) [^`]*)/.exec(advice)?.[1] ?? assert.fail(`no command: ${advice}`),
    );
  } else await cause(cluster);
  const held = sleep(HOLD_MS);
  // The alerts come first, because `check` would make the nodes test their ports early.
  await eventually('the alerts fire', () => verifyAlerts(site, step));
  const reported: Step = step.isOnlyInPrometheus ? { ...step, grade: 'ok' } : step;
  const running = VOTERS.filter((at) => cluster.nodes.has(at));
  const { grade, through = scenarios === undefined ? running : running.slice(-1) } = reported;
  for (const at of through) await eventually(`the reports of n${at}`, () => verifyReports(cluster, reported, at));
  if (!cluster.nodes.has(1)) assert.equal((await cluster.check(VOTERS)).code, EXIT_CODES[grade]);
  if (mode === 'embedded') await eventually('the process warning', async () => verifyWarnings(cluster, step));
  await held;
  if (grade !== 'critical')
    await eventually(
      'writes work',
      async () => void (await cluster.withKv(through[0] ?? 1, (kv) => kv.put('proof', '1'))),
    );
  await eventually('the dashboard', () => verifyDashboard(site, step));
  await eventually('the alerts still hold', () => verifyAlerts(site, step));
}

async function verifyDashboard({ alerting }: Site, { grade, panels = {} }: Step): Promise<void> {
  const values = await alerting.dashboard();
  // An older package lacks these panels, which must not hide how its alerts behave.
  if (!values.has('Current problems') && process.env['FUNK_TEST_PACKAGE'] !== undefined) return;
  const expected = { ...(grade === 'ok' && { 'Unserved shards': 0, Leader: 1 }), ...panels };
  for (const [title, value] of Object.entries(expected)) assert.deepEqual([title, values.get(title)], [title, [value]]);
  if (grade !== 'ok') assert.ok(values.get('Current problems')?.length, 'the dashboard shows no problem');
}

async function verifyAlerts({ alerting }: Site, { grade, alerts, summary = /^/ }: Omit<Step, 'cause'>): Promise<void> {
  const active = (await alerting.alerts()).filter(({ labels }) => !TRENDS.test(labels.alertname));
  const text = active
    .map(
      ({ labels, state, annotations }) =>
        `${labels.alertname} instance=${labels.instance} (${labels.severity}, ${state}): ${annotations.summary}.`,
    )
    .join(' ');
  const names = new Set(active.map(({ labels }) => labels.alertname.replace('Funknode', '')));
  assert.deepEqual(names, new Set(alerts), `expected [${alerts}], but got: ${text}`);
  assert.ok(!text.includes(', pending)') && text.includes('(critical') === (grade === 'critical'), text);
  assert.match(text, summary);
}

async function verifyReports(
  cluster: MonitoredCluster,
  { grade, says = /^/, isInStatus }: Step,
  at: number,
): Promise<void> {
  const verifyFindings = (findings: readonly Finding[]): void => {
    const relevant = findings.filter(({ text }) => !text.startsWith('An overloaded machine'));
    const text = relevant.map((finding) => finding.text).join(' ');
    assert.equal(GRADES[relevant[0]?.severity ?? 'healthy'], grade, text);
    assert.match(text, says);
  };
  verifyFindings(await consoleFindings(cluster, at));
  verifyFindings(JSON.parse((await cluster.funkctl([at], 'top', '--json')).text).findings);
  if (isInStatus) assert.match((await cluster.funkctl([at], 'status')).text, says);
  const { code, text } = await cluster.check([at]);
  assert.equal(code, EXIT_CODES[grade], text);
  assert.match(text, says);
}

function verifyWarnings(cluster: MonitoredCluster, { warning, grade }: Step): void {
  const emitted = [...cluster.nodes.values()].map(({ lines }) =>
    lines.filter((line) => withoutSlowMachineWarnings(line).includes('FunknodeWarning')),
  );
  for (const lines of emitted) assert.deepEqual(lines, grade === 'ok' ? [] : [...new Set(lines)]);
  if (warning !== undefined) assert.match(emitted.flat().join('\n'), warning);
}

/** Applies the page's own code to the first message of the console's feed. */
async function consoleFindings(cluster: MonitoredCluster, at: number): Promise<readonly Finding[]> {
  const response = await cluster.get(at, '/console/stream');
  try {
    for await (const line of createInterface(response).on('error', () => undefined)) {
      const state = line.startsWith('data:') ? withMessage(undefined, JSON.parse(line.slice(5))) : undefined;
      if (state !== undefined) return diagnoseCluster(toClusterFacts(state));
    }
    throw new Error(`the console sent no state, with status ${response.statusCode}`);
  } finally {
    response.on('error', () => undefined).destroy();
  }
}
