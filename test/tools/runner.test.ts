/** Runs the test runner and the soak on a small project whose test files record each run. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from './source-tree.ts';
import { LOGS_VARIABLE } from './test-process.ts';

const FAILS = "throw new Error('a planned failure')";

interface Outcome {
  readonly status: number | null;
  readonly output: string;
  /** The name and the seed of each file that ran, sorted. */
  readonly runs: readonly string[];
}

/** Creates a project from the names and bodies of its tests. Returns a function that runs a command in it. */
function createProject(
  tests: Readonly<Record<string, string>>,
  root: string = tempDir('runner'),
): (program: string, args?: string) => Outcome {
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  for (const path of ['run.js', 'soak.js', 'budget.js', 'support', 'tools'])
    cpSync(join(ROOT, 'dist/test', path), join(root, 'dist/test', path), { recursive: true });
  cpSync(join(ROOT, 'test/tools/isolated-node.sh'), join(root, 'test/tools/isolated-node.sh'));
  write('package.json', '{ "type": "module" }');
  write('tsconfig.json', '{}');
  write('dist/test/gate.js', "export const GATE_SLOW_TESTS = [], GATE_SIMULATIONS = [], GATE_PROCESSES = ['e2e/a'];");
  for (const [name, body] of Object.entries(tests)) {
    const program = `
      import { appendFileSync } from 'node:fs';
      import { it } from 'node:test';
      import { TEST_SEED } from '../budget.js';
      it('${name}', async (t) => {
        appendFileSync('runs', '${name} ' + TEST_SEED + '\\n');
        appendFileSync(process.env.${LOGS_VARIABLE} + '/node.log', 'output of ${name}');
        ${body};
      });`;
    write(`test/${name}.test.ts`, program);
    write(`dist/test/${name}.test.js`, program);
  }
  return (program, args) => {
    write('runs', '');
    const command = [`dist/test/${program}.js`, ...(args?.split(' ') ?? [])];
    const env = { PATH: process.env['PATH'], TMPDIR: root };
    const { status, stdout, stderr } = spawnSync(process.execPath, command, { cwd: root, env, encoding: 'utf8' });
    const runs = readFileSync(join(root, 'runs'), 'utf8').split('\n').filter(Boolean).sort();
    return { status, output: stdout + stderr, runs };
  };
}

function assertOutcome({ output, ...actual }: Outcome, status: number, runs: readonly string[]): void {
  assert.deepEqual(actual, { status, runs }, output);
}

describe('the test runner', () => {
  it('runs the quick files and the listed files of the gate with the fixed seed', () => {
    const run = createProject({ 'unit/a': '', 'e2e/a': '', 'e2e/b': FAILS });
    assertOutcome(run('run'), 0, ['unit/a 1']);
    assertOutcome(run('run', '--tests=gate'), 0, ['e2e/a 1']);
  });

  it('names the skipped tests in its summary', () => {
    const { output } = createProject({ 'unit/a': "t.skip('needs serf')", 'unit/b': '' })('run');
    assert.match(output, /\nskipped:\n {2}test\/unit\/a\.test\.ts: unit\/a \(needs serf\)\n\n/);
  });

  it('fails the gate if a listed file does not exist', () => {
    assertOutcome(createProject({ 'e2e/b': '' })('run', '--tests=gate'), 1, []);
  });

  it('does not retry a failed file, and keeps only its logs', () => {
    const outcome = createProject({ 'unit/a': FAILS, 'unit/b': '' })('run');
    assertOutcome(outcome, 1, ['unit/a 1', 'unit/b 1']);
    const logs = /logs: +(.*)/.exec(outcome.output)?.[1] ?? '';
    assert.equal(readFileSync(join(logs, 'node.log'), 'utf8'), 'output of unit/a');
    assert.match(readFileSync(join(logs, 'report.txt'), 'utf8'), /a planned failure/);
    assert.equal(readdirSync(dirname(logs)).length, 1);
  });
});

describe('files that share a process', () => {
  const RECORDS_PID = "appendFileSync('runs', process.pid + '\\n')";

  it('do not see the environment variables of earlier files, and are counted separately', () => {
    const { status, output, runs } = createProject({
      'unit/a': `${RECORDS_PID}; process.env.LEFT = '1'`,
      'unit/b': `${RECORDS_PID}; if (process.env.LEFT) ${FAILS}`,
      'unit/c': `\n// Runs in its own process, because it asks to.\n${RECORDS_PID}`,
    })('run');
    assert.equal(status, 0, output);
    assert.equal(new Set(runs.filter(Number)).size, 2);
    assert.match(output, /ℹ tests 3\nℹ suites 0\nℹ pass 3\n/);
  });

  for (const [what, body, message] of [
    ['cannot be loaded', 'not JavaScript', /SyntaxError/],
    ['throws after its test', `setTimeout(() => { ${FAILS} }, 50)`, /a planned failure/],
    ['never settles', 'await new Promise(() => {})', /still pending|exited before/],
    ['exits', 'process.exit(0)', /exited before/],
    ['is killed', "process.kill(process.pid, 'SIGKILL')", /exited before/],
  ] as const)
    it(`all run once, and only the one that ${what} fails`, () => {
      const { status, output, runs } = createProject({ 'unit/a': '', 'unit/b': body, 'unit/c': '' })('run');
      assert.equal(status, 1, output);
      assert.deepEqual(
        runs.filter((run) => run !== 'unit/b 1'),
        ['unit/a 1', 'unit/c 1'],
        output,
      );
      assert.deepEqual(output.match(/(?<=replay: .*)test\/.*/g), ['test/unit/b.test.ts'], output);
      assert.match(output, message);
    });
});

/**
 * Starts a daemon with its own session and an empty environment, which shares the file's output. As root, it runs in a
 * named network namespace.
 */
const LEAVES_A_DAEMON = `
  const { execFileSync, spawn } = await import('node:child_process');
  const inside = process.getuid() === 0 ? ['ip', 'netns', 'exec', 'funk' + process.pid + '-1'] : [];
  if (inside.length > 0) execFileSync('ip', ['netns', 'add', inside[3]]);
  const daemon = spawn('env', [...inside, 'env', '-i', 'sleep', '120'], { detached: true, stdio: 'inherit' });
  daemon.unref();
  appendFileSync('pids', process.pid + ' ' + daemon.pid + ' ');`;
const WAITS = 'await new Promise((resolve) => setTimeout(resolve, 120_000))';
const BLOCKS = "process.on('SIGTERM', () => {}); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000)";

function isRunning(pid: number): boolean {
  return /^[^Z]/.test(spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout);
}

describe('the processes and namespaces of a test file', {
  concurrency: true,
  skip: process.platform !== 'linux',
}, () => {
  const nobody = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};
  for (const [when, body, target, signal, user] of [
    ['the file passes', '', undefined, undefined, {}],
    ['the file gets SIGTERM', WAITS, 'file', 'SIGTERM', {}],
    ['the file is killed', WAITS, 'file', 'SIGKILL', {}],
    ['Ctrl+C is pressed', WAITS, 'group', 'SIGINT', {}],
    ['the runner gets SIGTERM while the file is blocked', BLOCKS, 'runner', 'SIGTERM', {}],
    ['the runner is killed', WAITS, 'runner', 'SIGKILL', {}],
    ['the whole process group is killed', WAITS, 'group', 'SIGKILL', {}],
    ['the runner is killed, without root', WAITS, 'runner', 'SIGKILL', nobody],
  ] as const)
    it(`are removed when ${when}`, async () => {
      const root = tempDir('runner');
      createProject({ 'unit/a': LEAVES_A_DAEMON + body }, root);
      spawnSync('chmod', ['-R', 'a+rwX', root]);
      const options = { cwd: root, env: { PATH: process.env['PATH'], TMPDIR: root }, detached: true, ...user };
      await using runner = new SpawnedProcess(process.execPath, ['dist/test/run.js'], options);
      const read = (): string => (existsSync(join(root, 'pids')) ? readFileSync(join(root, 'pids'), 'utf8') : '');
      await until('the daemon has started', () => read() !== '' || runner.output, 60_000);
      const [file = 0, daemon = 0] = read().split(' ').map(Number);
      if (target !== undefined) process.kill({ file, runner: runner.pid, group: -runner.pid }[target], signal);
      const isClean = (): boolean => !isRunning(file) && !isRunning(daemon) && !existsSync(`/run/netns/funk${file}-1`);
      await until('nothing is left', isClean, 30_000);
      assert.equal((await runner.exitCode(30_000)) === 0, target === undefined, runner.output);
    });
});

describe('the soak', () => {
  it('continues after a failure, and prints a command that replays it', () => {
    const run = createProject({ 'e2e/a': '', 'e2e/b': `if (TEST_SEED === 77) ${FAILS}`, 'unit/a': '' });
    const outcome = run('soak', '--seed 77');
    assertOutcome(outcome, 1, ['e2e/a 77', 'e2e/b 77', 'unit/a 77']);
    assertOutcome(run('run', /replay: npm test -- (.*)/.exec(outcome.output)?.[1]), 1, ['e2e/b 77']);
  });

  it('chooses a new seed each time', () => {
    const run = createProject({ 'unit/a': '' });
    assert.notDeepEqual(run('soak').runs, run('soak').runs);
  });

  it('stops when its time is up, and resumes with the remaining files and the earlier failures', () => {
    const run = createProject({ 'e2e/a': `await new Promise((r) => setTimeout(r, 1_300)); ${FAILS}`, 'unit/a': '' });
    assertOutcome(run('soak', '--seed 5 --minutes 0.02'), 1, ['e2e/a 5']);
    const resumed = run('soak', '--resume');
    assertOutcome(resumed, 1, ['unit/a 5']);
    assert.match(resumed.output, /replay: .* --seed=5 test\/e2e\/a\.test\.ts/);
    assertOutcome(run('soak', '--resume'), 1, []);
  });

  it('does not pass until every file has run, and then names the tests that were skipped earlier', () => {
    const run = createProject({
      'e2e/a': "await new Promise((r) => setTimeout(r, 1_300)); t.skip('why')",
      'unit/a': '',
    });
    const first = run('soak', '--seed 5 --minutes 0.02');
    assertOutcome(first, 1, ['e2e/a 5']);
    assert.match(first.output, /not finished:\n {2}test\/unit\/a\.test\.ts\n.*--resume\nINCOMPLETE: 1 of 2 files/);
    const resumed = run('soak', '--resume');
    assertOutcome(resumed, 0, ['unit/a 5']);
    assert.match(resumed.output, /skipped:\n.*: e2e\/a \(why\)\n.*PASSED: 2 of 2 files/s);
  });

  it('keeps its progress while a fix is checked, and names the commits that it tested', () => {
    const root = tempDir('runner');
    const run = createProject({ 'e2e/a': 'await new Promise((r) => setTimeout(r, 1_300))', 'unit/a': '' }, root);
    const git = (args: string): string => execFileSync('git', args.split(' '), { cwd: root, encoding: 'utf8' });
    const commit = (): string => {
      git('-c user.name=test -c user.email=test@example.com commit -q --no-gpg-sign --allow-empty -m change');
      return git('rev-parse --short HEAD').trim();
    };
    git('init -q');
    const first = commit();
    assertOutcome(run('soak', '--seed 5 --minutes 0.02'), 1, ['e2e/a 5']);
    const second = commit();
    const check = run('soak', '--seed 6 --minutes 1e-9 unit/');
    assertOutcome(run('soak', /to continue: npm run soak -- (.*)/.exec(check.output)?.[1]), 0, ['unit/a 6']);
    const resumed = run('soak', '--resume');
    assertOutcome(resumed, 0, ['unit/a 5']);
    assert.match(resumed.output, new RegExp(`tested on ${first}: 1\n.*tested on ${second}: 1\n`));
  });

  it('reports the file that a signal has interrupted', { skip: process.platform === 'win32' }, () => {
    const outcome = createProject({ 'unit/a': `process.kill(process.ppid); ${WAITS}` })('soak', '--seed 5');
    assertOutcome(outcome, 143, ['unit/a 5']);
    assert.match(outcome.output, /test\/unit\/a\.test\.ts\n.*\nINCOMPLETE: 0 of 1 files/);
  });

  it('runs each file in exactly one part, and resumes each part separately', () => {
    const names = ['e2e/a', 'e2e/b', 'unit/a', 'unit/b', 'unit/c'];
    const run = createProject(Object.fromEntries(names.map((name) => [name, ''])));
    const stopped = run('soak', '--seed 5 --part 1/2 --minutes 1e-9');
    assertOutcome(stopped, 1, []);
    const resume = /to continue: npm run soak -- (.*)/.exec(stopped.output)?.[1];
    const parts = [run('soak', '--seed 5 --part 2/2'), run('soak', resume)];
    for (const { status, output } of parts) {
      assert.equal(status, 0, output);
      assert.match(output, /not the whole soak: the arguments select \d of 5 files/);
    }
    assert.deepEqual(
      parts.flatMap(({ runs }) => runs).sort(),
      names.map((name) => `${name} 5`),
    );
  });

  it('rejects invalid arguments before it runs anything', () => {
    const run = createProject({ 'unit/a': '' });
    for (const [args, message] of [
      ['--seed abc', /the seed must be an integer/],
      ['--minutes 0', /--minutes must be a positive number/],
      ['--resume', /there is no soak to resume/],
      ['--resume --seed 3', /accepts only --minutes/],
      ['--part 0/2', /--part must be K\/N/],
      ['--part 3/2', /--part must be K\/N/],
      ['--part 1/1000', /has none of the selected files/],
      ['unit missing', /no test file has missing in its path/],
    ] as const) {
      const outcome = run('soak', args);
      assertOutcome(outcome, 2, []);
      assert.match(outcome.output, message);
    }
  });
});
