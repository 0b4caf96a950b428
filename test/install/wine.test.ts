/** Tests the installed package and `npm start` on Windows, to the extent that Wine implements it. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { shellWord } from '../../src/model/text/printed-text.ts';
import { programPath } from '../peers/peer.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { exampleScript, writeFiles } from './example-application.ts';
import { createPackedProject } from './packed-project.ts';
import { skipWithoutWine, toWindowsPath, Wine, type WineProcess } from './wine.ts';

const FUNKNODE = ['node', 'node_modules\\funknode\\dist\\cmd\\funknode\\start.js'];
const FUNKCTL = ['node', 'node_modules\\funknode\\dist\\cmd\\funkctl\\start.js'];
const OPERATIONAL = /"to":"Operational"/;
const TIMEOUT_MS = 120_000;

const FILES = {
  'example.mjs': exampleScript('esm'),
  'kv.mjs': `import { connectKv } from 'funknode/client';
    const [address, key, value] = process.argv.slice(2);
    const kv = connectKv(address);
    if (value !== undefined) await kv.put(key, value);
    console.log((await kv.get(key))?.text);
    await kv.close();`,
  'handler.mjs': `import { appendFileSync, readFileSync } from 'node:fs';
    appendFileSync('events.txt', process.env.SERF_EVENT + ' ' + readFileSync(0, 'utf8'));`,
  'supervisor.mjs': `import { fork } from 'node:child_process';
    const node = fork(process.argv[2], process.argv.slice(3), { silent: true });
    node.stderr.on('data', (text) => {
      process.stdout.write(text);
      if (text.includes('"to":"Operational"')) node.send('shutdown');
    });
    node.on('close', (code) => (process.exitCode = code ?? 1));`,
};

interface Node {
  readonly process: WineProcess;
  readonly id: string;
  readonly management: string;
}

describe('the package on Windows (Wine)', { skip: skipWithoutWine() }, () => {
  const directory = tempDir('wine');
  let wine: Wine;
  let project: string;

  before(async () => {
    wine = await Wine.create(directory);
    project = join(wine.driveC, 'My Projects', 'shop');
    createPackedProject(project);
    writeFiles(project, FILES);
  });
  after(async () => {
    await wine?.close();
  });

  const flags = (cluster: string, ...more: readonly string[]): readonly string[] => [
    ...['--zeroconf', '--interface', '127.0.0.1', '--log-format', 'json', '--cluster-name', cluster],
    ...more,
  ];
  const run = (...command: readonly string[]): Promise<string> => wine.run(command, project);

  async function startNode(options: readonly string[]): Promise<Node> {
    const started = wine.start([...FUNKNODE, ...options], project);
    const [line] = await started.prints(/^\{.*"event":"started".*\}$/m);
    const { id, endpoints } = JSON.parse(line) as { id: string; endpoints: Record<string, string> };
    await started.prints(OPERATIONAL);
    return { process: started, id, management: endpoints['ep.clusterfunk.management'] ?? '' };
  }

  function untilFunkctlPrints(node: Node, verb: readonly string[], pattern: RegExp): Promise<void> {
    const ask = async (): Promise<true | string> => {
      const funkctl = wine.start([...FUNKCTL, '--endpoint', node.management, ...verb], project);
      await funkctl.exits();
      return pattern.test(funkctl.output) || funkctl.output;
    };
    return until(`funkctl ${verb.join(' ')} prints ${pattern}`, ask, TIMEOUT_MS);
  }

  it('runs an embedded node and recipes, with its data in %LOCALAPPDATA%', async () => {
    const output = await run('node', 'example.mjs');
    assert.match(output, /cart-17 is served here, fencing token \d+[\s\S]*all checks passed/);
    assert.ok(
      existsSync(join(wine.driveC, 'users', userInfo().username, 'AppData/Local/funknode/clusterfunk/1/IDENTITY')),
    );
  });

  it('runs three nodes on disk, restarts a killed one, and restores a backup', async () => {
    const start = (id: string): Promise<Node> =>
      startNode(flags('three', '--node-id', id, '--data-dir', `data\\${id}`));
    const first = await start('n1');
    const [second, third] = await Promise.all([start('n2'), start('n3')]);
    await untilFunkctlPrints(first, ['status', '--json'], /"voterCount": 3/);
    await run('node', 'kv.mjs', first.management, 'before', 'kept');

    const rival = wine.start([...FUNKNODE, ...flags('three', '--data-dir', 'data\\n1')], project);
    assert.equal(await rival.exits(), 78, rival.output);
    assert.match(rival.output, /is locked by another running node \(process \d+\)/);

    await first.process.kill();
    await untilFunkctlPrints(second, ['shards'], /(?:n[23] +5000[\s\S]*){2}/);
    await run('node', 'kv.mjs', second.management, 'meanwhile', 'caught up');
    const restarted = await start('n1');
    await untilFunkctlPrints(restarted, ['shards'], /(?:n[123] +333[34][\s\S]*){3}/);
    assert.match(await run('node', 'kv.mjs', restarted.management, 'meanwhile'), /^caught up/);

    await run(...FUNKCTL, '--endpoint', restarted.management, 'backup', 'three.backup');
    for (const node of [restarted, second, third]) await node.process.kill();
    await run(...FUNKNODE, 'restore', 'three.backup', '--data-dir', 'data\\r1', '--node-id', 'r1', '--replace');
    const restored = await start('r1');
    assert.match(await run('node', 'kv.mjs', restored.management, 'before'), /^kept/);
    await restored.process.kill();
  });

  it('restarts a secured node without a warning about file modes', async () => {
    const options = flags('secured', '--secure');
    await (await startNode(options)).process.kill();
    const node = await startNode(options);
    await untilFunkctlPrints(node, ['status'], /Operational/);
    assert.doesNotMatch(node.process.output, /contains secrets/);
    await node.process.kill();
  });

  it('runs event handlers and checks with cmd.exe, and rejects --signal-upgrade', async () => {
    const check = "node -e \"fs.writeFileSync('checked.txt', '%OS%')\"";
    const node = await startNode(flags('scripts', '--event-handler', 'node handler.mjs', '--app-check', check));
    const read = (name: string): string =>
      existsSync(join(project, name)) ? readFileSync(join(project, name), 'utf8') : '';
    // The check changes a tag, and coalescing may then replace the join with an update.
    const handled = new RegExp(`^member-(?:join|update) ${node.id}\t`);
    const haveRun = (): true | string =>
      (handled.test(read('events.txt')) && read('checked.txt') === 'Windows_NT') || node.process.output;
    await until('the handler and the check have run', haveRun, TIMEOUT_MS);
    const upgrade = wine.start([...FUNKNODE, '--signal-upgrade'], project);
    assert.equal(await upgrade.exits(), 78);
    assert.match(upgrade.output, /Windows has no SIGUSR2/);
    await node.process.kill();
  });

  it('prints commands whose arguments cmd.exe parses correctly', async () => {
    const words = ['C:\\Program Files (x86)\\R&D', "Ann's node", '[::1]:7946', 'a,b', 'a^b|c'];
    const line = `node -p JSON.stringify(process.argv.slice(1)) ${words.map(shellWord).join(' ')}`;
    writeFiles(project, { 'paste.cmd': `@${line}\r\n` });
    assert.equal((await run('cmd', '/c', 'paste.cmd')).trim().split('\n').at(-1), JSON.stringify(words));
  });

  it('stops gracefully on the IPC message "shutdown"', async () => {
    const output = await run('node', 'supervisor.mjs', ...FUNKNODE.slice(1), ...flags('supervised'));
    assert.match(output, /shutdown: leaving the cluster/);
  });

  it('starts a node with `npm start` in a checkout, and stops it gracefully on Ctrl-C', async () => {
    const npm = toWindowsPath(realpathSync(programPath('npm') ?? ''));
    // Skip `prestart`, because a rebuild would disrupt the other tests.
    const started = wine.startInConsole(
      ['node', npm, 'start', '--ignore-scripts', '--', '--cluster-name', 'npm'],
      ROOT,
    );
    await started.prints(/funknode\\npm\\1[\s\S]*Operational/);
    started.pressCtrlC();
    // npm may exit before the node does. The console replaces spaces with escape sequences.
    await started.prints(/SIGINT:.*leaving[\s\S]*left.*gracefully/);
    await started.kill();
  });
});
