/** Tests how the program behaves under a service manager and as the first process of a container. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { HostedProgram } from '../../tools/hosted-program.ts';
import { until } from '../../support/until.ts';
import { skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { E2E_TIMEOUT_MS, freshClusterName, FUNKCTL, type NodeProcess, Scratch } from '../support/node-process.ts';

const { FUNKCTL_ENDPOINT: _, ...INHERITED } = process.env;

describe('the log in the systemd journal', { skip: process.platform !== 'linux' }, () => {
  /** Runs a node whose stderr is a file, which `JOURNAL_STREAM` identifies, and returns what it has written. */
  async function journalOf(args: readonly string[], identified = '"$0"'): Promise<string> {
    await using scratch = new Scratch();
    const file = join(scratch.directory, 'journal');
    writeFileSync(file, '');
    const script = `exec 2>"$0"; export JOURNAL_STREAM=$(stat -c %d:%i ${identified}); exec "$@"`;
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args, wrap: ['sh', '-c', script, file] });
    const read = (): string => readFileSync(file, 'utf8');
    await until('the start', () => !node.isRunning || read().includes('Operational') || read(), E2E_TIMEOUT_MS);
    return read();
  }

  it('has the priority of each line, in both formats', async () => {
    const warned = ['--bootstrap', '--enable-pprof'];
    const json = await journalOf(warned);
    assert.match(json, /^<4>\{"level":"warn"/m);
    assert.match(json, /^<6>\{"level":"info"/m);
    assert.match(await journalOf([...warned, '--log-format=text']), /^<4>.* WARN.*^<6>.*Operational/ms);
  });

  it('has invalid settings as errors', async () => {
    assert.match(await journalOf(['--bootstrap', '--voters=2']), /^<3>funknode: .*voters/);
  });

  it('has no prefixes if the variable was only inherited', async () => {
    assert.doesNotMatch(await journalOf(['--bootstrap'], '/'), /^<\d>/m);
  });
});

describe('the first process of a container', { skip: skipWithoutNamespaces() }, () => {
  it('stops on a SIGTERM that arrives while it is starting', async () => {
    await using scratch = new Scratch();
    const settings = join(scratch.directory, 'settings.yaml');
    execFileSync('mkfifo', [settings]);
    const wrap = ['unshare', '--pid', '--fork', '--kill-child'];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--config', settings], wrap });
    // This returns once the program is reading its settings.
    const pipe = await open(settings, 'w');
    const { pid } = node.child;
    process.kill(Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')), 'SIGTERM');
    await pipe.writeFile('bootstrap: true\n');
    await pipe.close();
    await until('the exit', () => !node.isRunning || node.output, 20_000);
    assert.ok([0, 143].includes((await node.ended).code ?? -1), node.output);
  });
});

describe('a token file', { skip: process.platform === 'win32' }, () => {
  it('causes a warning if every user can read it, and is not needed after the first start', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const env = { XDG_CONFIG_HOME: scratch.directory };
    const first = scratch.start({ id: 'n1', cluster, env, args: ['--secure'] });
    await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
    const endpoint = await first.endpoint('ep.clusterfunk.management');
    const { out } = await new HostedProgram(FUNKCTL, INHERITED).run(['--endpoint', endpoint, 'token', 'create'], env);
    const file = join(scratch.directory, 'token');
    writeFileSync(file, out);
    chmodSync(file, 0o644);
    const args = ['--join', await first.endpoint('ep.serf'), '--token', file];
    const run = async (): Promise<NodeProcess> => {
      const node = scratch.start({ id: 'n2', cluster, args });
      await node.waitForState('Operational');
      node.signal('SIGTERM');
      await node.ended;
      return node;
    };
    assert.match((await run()).output, /every user of this machine can read the token/);
    rmSync(file);
    assert.match((await run()).output, /uses its stored certificate/);
  });
});
