/** Loads the output of `funkctl completion` into real shells, and compares its candidates with the help. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { FUNKCTL } from '../e2e/support/node-process.ts';
import { tempDir } from '../support/temp-dir.ts';

function funkctl(...args: string[]): string {
  return execFileSync(process.execPath, [FUNKCTL, ...args], { encoding: 'utf8' });
}

/** Each program reads the script from `$1`, and prints a line of candidates for each of the other arguments. */
const DRIVERS: Readonly<Record<string, string>> = {
  bash: `set -u; source "$1"; shift
    for COMP_LINE; do COMP_POINT=\${#COMP_LINE}; _funkctl; echo "\${COMPREPLY[*]}"; done`,
  zsh: `compdef() { :; }; _files() { :; }; compadd() { shift; found=(\${(M)@:#\${words[CURRENT]}*}); }
    set -u; source "$1"; shift
    for line; do words=("\${(@s: :)line}"); CURRENT=$#words; found=(); _funkctl; print -r -- "$found"; done`,
};

for (const [shell, driver] of Object.entries(DRIVERS))
  describe(`completion in ${shell}`, { skip: spawnSync(shell, ['-c', ':']).status !== 0 && `no ${shell}` }, () => {
    const complete = (lines: readonly string[]): string[] => {
      const file = join(tempDir('completion'), 'script');
      writeFileSync(file, funkctl('completion', shell));
      return execFileSync(shell, ['-c', driver, shell, file, ...lines], { encoding: 'utf8' }).split('\n');
    };

    it('offers commands, options and their values', () => {
      const rows: Readonly<Record<string, string>> = {
        'funkctl --json --endpoint': '--endpoint',
        'funkctl st': 'status step-down',
        'funkctl -e 10.0.0.1:7948 --json node r': 'rm',
        'funkctl --cluster-name node dr': 'drain',
        'funkctl node remove --i': '--id --interface',
        'funkctl check --format ': 'text json prometheus',
        'funkctl timing --profile f': 'fast',
        'funkctl kv get status --pre': '--prefix',
        'funkctl completion ': 'bash zsh',
        'funkctl backup ': '',
        'funkctl --ca-file ': '',
        'funkctl user grant ada --ri': '',
      };
      assert.deepEqual(complete(Object.keys(rows)).slice(0, -1), Object.values(rows));
    });

    it('offers every command and option that the help lists', () => {
      const expected = funkctl('--help-all')
        .split(/^Usage: /m)
        .slice(2)
        .flatMap((section): (readonly [line: string, word: string])[] => {
          const path = (/^funkctl(?: [a-z][a-z|-]*)+/.exec(section)?.[0] ?? '').replace(/\|\S+/g, '').split(' ');
          const options = [...section.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm)].map(([, option = '']) => option);
          return [
            [`${path.slice(0, -1).join(' ')} `, path.at(-1) ?? ''],
            ...options.map((option) => [`${path.join(' ')} --`, option] as const),
          ];
        });
      assert.ok(expected.length > 200);
      const offered = complete(expected.map(([line]) => line));
      assert.deepEqual(
        expected.filter(([, word], at) => !offered[at]?.split(' ').includes(word)),
        [],
      );
    });
  });
