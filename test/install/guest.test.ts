/** Tests the installed package beside a tracer, preloads and other modules. Each program has only a loopback network. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { createPackedProject } from './packed-project.ts';

const TRACER = '@opentelemetry/auto-instrumentations-node@0.81.2';
const SPAN_KIND_SERVER = 2;
const STATUS_ERROR = 2;

interface Span extends Record<'name' | 'traceId' | 'instance' | 'endTimeUnixNano', string> {
  readonly kind: number;
  readonly status: { readonly code: number };
}

describe("the package in an application's process", { skip: skipWithoutNamespaces() }, () => {
  let project = '';
  before(() => {
    project = tempDir('guest');
    createPackedProject(project, ['--ignore-scripts', TRACER]);
    for (const file of ['guest.js', 'collector.js', 'entity-errors.js'])
      copyFileSync(join(ROOT, 'dist/test/install/programs', file), join(project, file));
  });

  function run(args: string, { options = '', exitCode = 0 } = {}): { stdout: string; stderr: string } {
    const command = ['--net', 'sh', '-c', `ip link set lo up && exec "$0" ${args}`, process.execPath];
    const env = { ...process.env, NODE_OPTIONS: options };
    const result = spawnSync('unshare', command, { cwd: project, env, encoding: 'utf8', timeout: 120_000 });
    assert.equal(result.status, exitCode, result.stderr);
    return result;
  }

  for (const how of ['secured', 'caller'])
    it(`changes nothing but what the handover at exit and entities need (${how})`, () => {
      const forEntities = ['globalThis.Symbol(funknode.entities.runs)', 'on exit', 'on uncaughtExceptionMonitor'];
      const forNode = how === 'caller' ? [] : ['on exit'];
      const changes = [forNode, [...forNode, ...forEntities].sort()].map((list) => JSON.stringify(list));
      assert.equal(run(`guest.js compare ${how}`).stdout, `${changes.join('\n')}\nstopped\n`);
    });

  for (const security of ['plain', 'secured'])
    it(`is one service instance, without error spans or spans that outlast their request (${security})`, () => {
      const spans = JSON.parse(run(`collector.js guest.js trace ${security}`).stdout) as Span[];
      const namesOf = (matches: (span: Span) => boolean): string[] => spans.filter(matches).map(({ name }) => name);
      const request = spans.find(({ kind, name }) => kind === SPAN_KIND_SERVER && name === 'GET') ?? assert.fail();
      const isLate = ({ name, traceId, endTimeUnixNano }: Span): boolean =>
        name !== 'GET' && traceId === request.traceId && BigInt(endTimeUnixNano) > BigInt(request.endTimeUnixNano);
      // Only the plain program also has remote recipes. Embedded ones make no gRPC calls.
      const calls = security === 'plain' ? [/LeaseKeepAlive/, /Watch\/Watch/] : [];
      for (const call of calls) assert.match(namesOf(() => true).join(), call);
      assert.deepEqual(
        namesOf(({ status }) => status.code === STATUS_ERROR),
        [],
      );
      assert.deepEqual(namesOf(isLate), []);
      assert.deepEqual(
        namesOf(({ instance }) => instance !== request.instance),
        [],
      );
    });

  for (const kind of ['rejection', 'call', 'during-call'])
    it(`reports other code's rejection in the callback of a connection that an entity has opened (${kind})`, () => {
      assert.match(run(`entity-errors.js ${kind}`).stdout, /open of Cart\/a.*Error: planned failure/);
    });

  for (const kind of ['after', 'during'])
    it(`lets an exception in such a callback end the process (${kind})`, () => {
      assert.match(run(`entity-errors.js ${kind}`, { exitCode: 1 }).stderr, /Error: planned failure/);
    });

  it("leaves such a rejection to the program's own handler", () => {
    assert.match(run('entity-errors.js rejection exit', { exitCode: 1 }).stderr, /Error: planned failure/);
  });

  for (const options of ['', '--no-warnings'])
    it(`prints every contained error if there is no onError (${options || 'with warnings'})`, () => {
      const { stderr } = run('entity-errors.js many', { options });
      assert.equal(stderr.match(/code that failLater of Cart\/a started failed: Error: planned/g)?.length, 20, stderr);
    });

  it("contains the errors of an entity's members and signal", () => {
    const methods = ['lateMember', 'forgottenHelper', 'lateCall', 'abortListener', 'abortedSleep'];
    assert.deepEqual(run('entity-errors.js own').stdout.trim().split('\n'), methods);
  });

  it("runs only the preload of Yarn Plug'n'Play in its threads, which keep the other options", () => {
    const print = (text: string): string => `require('node:fs').writeSync(1, ${text} + '\\n');`;
    for (const file of ['my agent.cjs', 'hook.cjs']) writeFileSync(join(project, file), print("'preload'"));
    writeFileSync(join(project, '.pnp.cjs'), print("'pnp ' + require('node:tls').DEFAULT_MIN_VERSION"));
    const options =
      '-r "./my agent.cjs" --title shop --import=./hook.cjs --use-openssl-ca --max-old-space-size=512 --tls-min-v1.3';
    for (const { stdout } of [
      run('-r ./.pnp.cjs guest.js', { options }),
      run('guest.js', { options: `${options} --require ./.pnp.cjs` }),
    ]) {
      assert.equal(stdout.match(/^preload$/gm)?.length, 2, stdout);
      assert.equal(stdout.match(/^pnp TLSv1.3$/gm)?.length, 3, stdout);
    }
  });
});
