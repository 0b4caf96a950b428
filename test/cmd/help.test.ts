/** Tests the help of both programs, and the commands that new users are likely to guess. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { OPTION_KEYS, optionName } from '../../src/config/option-table.ts';

interface Result {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

function run(commandLine: string): Promise<Result> {
  const [program, ...args] = commandLine.split(' ');
  const file = fileURLToPath(new URL(`../../cmd/${program}/start.js`, import.meta.url));
  return new Promise((resolve) => {
    execFile(process.execPath, [file, ...args], { env: { PATH: process.env['PATH'] } }, (error, out, err) =>
      resolve({ code: error === null ? 0 : Number(error.code), out, err }),
    );
  });
}

/** Runs a command that prints help, and checks that it fits 100 columns. */
async function readHelp(commandLine: string): Promise<string> {
  const { code, out, err } = await run(commandLine);
  assert.deepEqual([code, err], [0, ''], commandLine);
  const tooWide = out.split('\n').filter((line) => line.length > 100);
  assert.deepEqual(tooWide, [], commandLine);
  return out;
}

function findAll(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, found = '']) => found);
}

for (const program of ['funknode', 'funkctl'])
  describe(program, () => {
    it('prints its help with examples first', async () => {
      const help = await readHelp(`${program} --help`);
      assert.equal(findAll(help, /^(\S.*):$/gm)[0], 'Examples');
      assert.equal(await readHelp(`${program} help`), help);
    });

    it('prints its version as a command and as an option', async () => {
      const version = await run(`${program} version`);
      assert.match(version.out, /^\d+\.\d+\.\d+\n$/);
      assert.deepEqual(version, await run(`${program} --version`));
    });
  });

describe('the full help', () => {
  it('lists every funknode option', async () => {
    const listed = findAll(await readHelp('funknode --help-all'), /^ {2}--([a-z-]+)/gm);
    const missing = OPTION_KEYS.map(optionName).filter((name) => !listed.includes(name));
    assert.deepEqual(missing, []);
  });

  it('describes the offline funknode commands', async () => {
    const commands = ['wal', 'snap', 'backup', 'restore', 'recover', 'recover admin', 'recover force-new-cluster'];
    for (const command of commands)
      assert.match(await readHelp(`funknode help ${command}`), new RegExp(`^Usage: funknode ${command} `));
  });

  it('lists the same commands as the funkctl overview, and only their current names', async () => {
    const [overview, all] = await Promise.all([readHelp('funkctl --help'), readHelp('funkctl --help-all')]);
    const commands = new Set(findAll(all, /^Usage: funkctl ([a-z-]+)/gm));
    const listed = findAll(overview, /^ {2}([a-z][a-z-]*) {2}/gm);
    assert.deepEqual(listed.sort(), [...commands].sort());
    assert.match(all, /--permission.*rotate-ca/s);
  });

  it('includes the global options in the help of a funkctl command', async () => {
    assert.match(await readHelp('funkctl shards plan --help'), /--with-avoid.*--ca-file/s);
  });
});

describe('an unknown command', () => {
  const hints: Readonly<Record<string, RegExp>> = {
    'funkctl stauts': /Did you mean status\?/,
    'funkctl put a b': /"funkctl kv put"/,
    'funkctl frobnicate': /"funkctl --help"/,
    'funkctl kv frobnicate': /"funkctl kv --help"/,
    'funkctl shards frobnicate': /"funkctl shards --help"/,
    'funknode status': /did you mean funkctl status\?/,
    'funknode recovr': /did you mean recover\?/,
    'funknode agent': /did you mean run\?/,
    'funknode frobnicate': /see --help/,
  };
  for (const [commandLine, hint] of Object.entries(hints))
    it(`gets a hint and exit code 2: ${commandLine}`, async () => {
      const { code, out, err } = await run(commandLine);
      assert.deepEqual([code, out], [2, '']);
      assert.match(err, hint);
    });
});
