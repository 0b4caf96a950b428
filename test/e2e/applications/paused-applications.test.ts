/**
 * Pauses applications at random, with SIGSTOP and by blocking their event loop. None may end with an uncaught error,
 * and everything must work again afterwards. `FUNKNODE_PACKAGE` selects another build of funknode.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { randomBelow, randomBetween } from '../../../src/base/random.ts';
import { connectManagement } from '../../../src/client.ts';
import type { NodeOptions } from '../../../src/index.ts';
import { readCredentials } from '../../../src/io/tls/credential-file.ts';
import { budget, SEED_MAX } from '../../budget.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import type { ApplicationSettings, Command, Report } from '../programs/paused-application.ts';
import { testRandom } from '../support/test-random.ts';

const PROGRAM = fileURLToPath(new URL('../programs/paused-application.js', import.meta.url));
const PACKAGE = process.env['FUNKNODE_PACKAGE'] ?? ROOT;
const ENDPOINT_COUNTS = [1, 3];
/** Both numbers apply to each number of endpoints. 200 pauses take about ten minutes. */
const APPLICATIONS = 2;
const PAUSES: number = budget({ quick: 4, full: 20, long: 200 });
const PAUSE_MS_MAX = 15_000;
/** Most pauses are at most this long, because most timeouts are. */
const SHORT_PAUSE_MS_MAX = 4_000;
const PAUSE_KINDS = ['SIGSTOP', 'SIGSTOP', 'now', 'afterRequest', 'afterStream'] as const;
const REPLY_TIMEOUT_MS = 180_000;
const RECOVERY_TIMEOUT_MS = 400_000;

class Application extends SpawnedProcess {
  constructor(settings: Omit<ApplicationSettings, 'root' | 'seed'>) {
    const name = String(settings.node.nodeId);
    const all: ApplicationSettings = { ...settings, root: PACKAGE, seed: randomBelow(testRandom(name), SEED_MAX) };
    super(process.execPath, [PROGRAM, JSON.stringify(all)], { name, ipc: true });
  }

  /** Resolves with the application's next message. Rejects with its output if it ends first. */
  async reply(command?: Command): Promise<unknown> {
    const message = once(this.child, 'message', { signal: AbortSignal.timeout(REPLY_TIMEOUT_MS) });
    if (command !== undefined) this.child.send(command, () => undefined);
    const ended = this.ended.then(() => assert.fail(`${this.name} has ended:\n${this.output.slice(-6_000)}`));
    return (await Promise.race([message, ended]))[0];
  }

  async report(): Promise<Report> {
    const report = (await this.reply({ kind: 'report' })) as Report;
    this.appendToLog(`[${JSON.stringify(report)}]\n`);
    assert.deepEqual(report.unexpected, [], this.name);
    return report;
  }

  async pauseAtRandom(count: number): Promise<void> {
    const random = testRandom(`pauses of ${this.name}`);
    for (let pause = 0; pause < count; pause++) {
      const limitMs = random.next() < 0.6 ? SHORT_PAUSE_MS_MAX : PAUSE_MS_MAX;
      const ms = pause === 0 ? PAUSE_MS_MAX : Math.round(randomBetween(random, 100, limitMs));
      const how = PAUSE_KINDS[randomBelow(random, PAUSE_KINDS.length)] ?? 'now';
      this.appendToLog(`[pause ${pause}: ${how}, ${ms} ms]\n`);
      if (how === 'SIGSTOP') {
        this.signal('SIGSTOP');
        await sleep(ms);
        this.signal('SIGCONT');
      } else await this.reply({ kind: 'block', ms, when: how });
      // All activities resume together, so a pause soon afterwards interrupts many requests.
      await sleep(4_000 * random.next() ** 2);
      await this.report();
    }
  }

  async untilEverythingWorks(): Promise<void> {
    const before = (await this.report()).successes;
    await until(
      `every activity of ${this.name} succeeds`,
      async () => {
        const { successes, lastErrors } = await this.report();
        // The first success may belong to a request that had already been completed.
        const stuck = Object.keys(before).filter((name) => (successes[name] ?? 0) < (before[name] ?? 0) + 2);
        return stuck.length === 0 || stuck.map((name) => `${name} (${lastErrors[name]})`).join(', ');
      },
      RECOVERY_TIMEOUT_MS,
    );
  }

  async close(): Promise<void> {
    this.child.send({ kind: 'close' } satisfies Command, () => undefined);
    assert.equal(await this.exitCode(), 0, this.output.slice(-6_000));
  }
}

/** Three voters that are never paused, and the applications that join them. */
class Cluster implements AsyncDisposable {
  readonly all: Application[] = [];
  readonly #folder: string = tempDir('paused');
  readonly #voters: NodeOptions[] = [];
  readonly #isSecured: boolean;

  constructor(isSecured: boolean) {
    this.#isSecured = isSecured;
    // The first node writes the credential for the user `root` to this directory.
    process.env['XDG_CONFIG_HOME'] = this.#folder;
  }

  async startVoter(nodeId: string): Promise<void> {
    const node = { ...(await this.#options(nodeId, 'voter')), dataDir: join(this.#folder, nodeId) };
    this.#voters.push(node);
    await this.#start({ node });
  }

  async startApplication(nodeId: string, endpointCount: number): Promise<Application> {
    const voters = this.#voters.slice(0, endpointCount);
    const remote = {
      stores: voters.map(({ clientEndpoint }) => String(clientEndpoint)),
      management: voters.map(({ managementEndpoint }) => String(managementEndpoint)),
      credentialFile: readCredentials().credentials[0]?.path,
    };
    return await this.#start({ node: await this.#options(nodeId, 'non-voter'), remote });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.map((one) => one[Symbol.asyncDispose]()));
  }

  async #start(settings: Omit<ApplicationSettings, 'root' | 'seed'>): Promise<Application> {
    const application = new Application(settings);
    this.all.push(application);
    await application.reply();
    return application;
  }

  async #options(nodeId: string, role: 'voter' | 'non-voter'): Promise<NodeOptions> {
    const [first] = this.#voters;
    const options: NodeOptions = {
      nodeId,
      role,
      clusterName: 'paused',
      interface: '127.0.0.1',
      shards: 64,
      // Seven nodes with the default timing would keep a small machine busy.
      raftProfile: 'steady',
      serfEndpoint: `127.0.0.1:${await freePort()}`,
      managementEndpoint: `127.0.0.1:${await freePort()}`,
      clientEndpoint: `127.0.0.1:${await freePort()}`,
    };
    if (first === undefined) return { ...options, bootstrap: true, secure: this.#isSecured };
    const joining = { ...options, join: this.#voters.map(({ serfEndpoint }) => String(serfEndpoint)) };
    if (!this.#isSecured) return joining;
    const [credentials = assert.fail('no credential for root')] = readCredentials().credentials;
    const timeouts = { connectTimeoutMs: 60_000, timeoutMs: 60_000 };
    using admin = await connectManagement(String(first.managementEndpoint), { ...timeouts, credentials });
    return { ...joining, token: (await admin.createToken({ nodeRole: role })).token };
  }
}

for (const mode of ['plain', 'secured'])
  it(`${mode} applications survive ${PAUSES} pauses with one endpoint, and ${PAUSES} with three`, async () => {
    await using cluster = new Cluster(mode === 'secured');
    for (const voter of ['v1', 'v2', 'v3']) await cluster.startVoter(`${mode}-${voter}`);
    const applications: Application[] = [];
    for (const count of ENDPOINT_COUNTS)
      for (let at = 0; at < APPLICATIONS; at++)
        applications.push(await cluster.startApplication(`${mode}-${count}-${at}`, count));
    await Promise.all(applications.map((one) => one.reply({ kind: 'start' })));
    await Promise.all(applications.map((one) => one.untilEverythingWorks()));
    await Promise.all(applications.map((one) => one.pauseAtRandom(PAUSES / APPLICATIONS)));
    await Promise.all(applications.map((one) => one.untilEverythingWorks()));
    await Promise.all(applications.map((one) => one.close()));
    for (const voter of cluster.all.filter((one) => !applications.includes(one))) await voter.report();
  });
