/** Checks that every shipped deployment has a secret, and that the secrets which the manual has readers write stay local. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, matchesGlob } from 'node:path';
import { it } from 'node:test';
import { parseAllDocuments } from 'yaml';
import { tempDir } from './support/temp-dir.ts';
import { ROOT, readTracked, trackedPaths } from './tools/source-tree.ts';

const DEPLOY = 'examples/deploy/';
const NAMES = `secret.env .env funknode.secret token certs/tls.key ca-export/tls.key tls.key gossip.json keys.json
  final.backup back.db back.db.root-password funknode.yaml kubernetes-secret.yaml data/tls/node.json`.split(/\s+/);
const SECRETS = ['', DEPLOY].flatMap((directory) => NAMES.map((name) => directory + name));

interface Container {
  readonly name?: string;
  readonly image: string;
  readonly command?: readonly string[];
  readonly env?: readonly { readonly name: string; readonly valueFrom?: { readonly secretKeyRef?: unknown } }[];
  readonly env_file?: string;
}

function containersIn(value: unknown): Container[] {
  if (typeof value !== 'object' || value === null) return [];
  return 'image' in value ? [value as Container] : Object.values(value).flatMap(containersIn);
}

function hasSecret({ env = [], env_file: file }: Container): boolean {
  return (
    file === 'secret.env' || env.some(({ name, valueFrom }) => name === 'FUNKNODE_SECRET' && valueFrom?.secretKeyRef)
  );
}

it('gives a secret to everything in examples/deploy that runs a node', () => {
  const paths = trackedPaths().filter((path) => path.startsWith(DEPLOY));
  const without = paths.flatMap((path) => {
    const { text } = readTracked(path);
    if (path.endsWith('.service')) return /^Environment=FUNKNODE_SECRET_FILE=\//m.test(text) ? [] : [path];
    if (!path.endsWith('.yaml')) return [];
    return containersIn(parseAllDocuments(text, { merge: true }).map((document) => document.toJS()))
      .filter((container) => !hasSecret(container))
      .map(({ name, image }) => `${path}: ${name ?? image.replace(/:.*/, '')}`);
  });
  // None of these runs a node.
  assert.deepEqual(without, [
    `${DEPLOY}compose.yaml: docker.io/prom/prometheus`,
    `${DEPLOY}kubernetes-repair.yaml: repair`,
    `${DEPLOY}kubernetes-sidecar.yaml: shop`,
  ]);
});

it('keeps secrets out of git and the tarball, but none of the shipped files', () => {
  const clone = tempDir('clone');
  const shipped = trackedPaths().filter((path) => /^(?:docs|examples|grafana|proto)\//.test(path));
  for (const path of ['.gitignore', 'package.json', ...shipped]) cpSync(join(ROOT, path), join(clone, path));
  for (const path of SECRETS) {
    mkdirSync(dirname(join(clone, path)), { recursive: true });
    writeFileSync(join(clone, path), 'secret');
  }
  const run = (program: string, ...words: string[]): string =>
    spawnSync(program, words, { cwd: clone, encoding: 'utf8', timeout: 60_000 }).stdout;
  run('git', 'init', '--quiet');
  const addable = run('git', 'ls-files', '--others', '--exclude-standard').trim().split('\n');
  assert.deepEqual(new Set(addable), new Set(['.gitignore', 'package.json', ...shipped]));
  const packing = run('npm', 'pack', '--dry-run', '--json', '--ignore-scripts', '--offline');
  const [{ files }] = JSON.parse(packing) as [{ files: { path: string }[] }];
  assert.deepEqual(new Set(files.map(({ path }) => path)), new Set(['package.json', ...shipped]));
});

it("keeps secrets out of the image's build context", () => {
  const lines = readTracked(`${DEPLOY}Containerfile.dockerignore`).text.split('\n');
  const [first, ...exceptions] = lines.filter((line) => line !== '' && !line.startsWith('#'));
  assert.equal(first, '*');
  const isSent = (path: string): boolean =>
    exceptions.some((line) => matchesGlob(path, line.slice(1)) || path.startsWith(`${line.slice(1)}/`));
  assert.deepEqual(SECRETS.filter(isSent), []);
  assert.ok(['package.json', 'src/index.ts', 'proto/funk/v1/node.proto'].every(isSent));
});
