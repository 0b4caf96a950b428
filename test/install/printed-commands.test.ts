/**
 * Checks that no command that the programs print or the manual shows can install a package named funknode or funkctl
 * from a registry.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { delimiter, join } from 'node:path';
import { describe, it } from 'node:test';
import { programCommand } from '../../src/config/program-command.ts';
import { tempDir } from '../support/temp-dir.ts';
import { readTracked, trackedPaths } from '../tools/source-tree.ts';

const root = tempDir('printed');

/** Creates a directory with a `funknode` script that prints its arguments. */
function installIn(directory: string): string {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'funknode'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
  return directory;
}

/** Runs the printed join command in a project, against a loopback registry that offers a package with that name. */
async function joinFrom(project: string): Promise<{ isOk: boolean; output: string; requests: readonly string[] }> {
  const requests: string[] = [];
  const registry = createServer((request, response) => {
    requests.push(request.url ?? '');
    const dist = { tarball: `http://${request.headers.host}/funknode.tgz` };
    const versions = { '9.0.0': { name: 'funknode', version: '9.0.0', bin: { funknode: 'x.js' }, dist } };
    response.setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify({ name: 'funknode', 'dist-tags': { latest: '9.0.0' }, versions }));
  }).listen(0, '127.0.0.1');
  await once(registry, 'listening');
  mkdirSync(project, { recursive: true });
  writeFileSync(join(project, 'package.json'), '{}');
  const { port } = registry.address() as AddressInfo;
  const env = {
    PATH: process.env['PATH'],
    HOME: root,
    npm_config_registry: `http://127.0.0.1:${port}/`,
    npm_config_prefix: join(root, 'prefix'),
    npm_config_update_notifier: 'false',
    npm_config_fetch_retries: '0',
  };
  const command = `${programCommand('funknode', '')} --join 127.0.0.1:7946 --token fnk1-a`;
  try {
    return await new Promise((resolve) => {
      execFile('sh', ['-c', command], { cwd: project, env }, (error, stdout, stderr) =>
        resolve({ isOk: error === null, output: stdout + stderr, requests }),
      );
    });
  } finally {
    registry.close();
  }
}

describe('a printed command', () => {
  it('uses the plain name only for a global installation', () => {
    const local = installIn(join(root, 'shop/node_modules/.bin'));
    assert.equal(programCommand('funknode', local), 'npx --no -- funknode');
    assert.equal(programCommand('funknode', [local, installIn(join(root, 'bin'))].join(delimiter)), 'funknode');
  });

  it('passes all options to the project’s local program', async () => {
    installIn(join(root, 'installed/node_modules/.bin'));
    const { output, requests } = await joinFrom(join(root, 'installed'));
    assert.match(output, /^--join 127\.0\.0\.1:7946 --token fnk1-a$/m);
    assert.deepEqual(requests, []);
  });

  it('fails without downloading anything if the program is not installed', async () => {
    const { isOk, output, requests } = await joinFrom(join(root, 'empty'));
    assert.equal(isOk, false);
    assert.match(output, /canceled/);
    assert.deepEqual([...new Set(requests)], ['/funknode']);
  });
});

it('no source file or page contains a command that installs the programs by name', () => {
  const runs = /\b(?:npx|bunx|pnpx|dlx|npm (?:exec|x))(?! --no -- )(?: +-\S*)* +(?:funknode|funkctl)\b/g;
  const installs = /\b(?:npm|pnpm|yarn|bun) +(?:install|i|add)(?: +-\S+)* +(?:funknode|funkctl)(?![\w.-])/g;
  const findings = trackedPaths()
    .filter((path) => !path.startsWith('test/') && !/\.(?:png|gif)$/.test(path))
    .flatMap((path) => {
      const { text } = readTracked(path);
      return [...text.matchAll(runs), ...text.matchAll(installs)].map(([command]) => `${path}: ${command}`);
    });
  assert.deepEqual(findings, [], 'write "npx --no -- funkctl", or install from a path or a git URL');
});
