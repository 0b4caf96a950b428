/** Checks what `npm pack` puts into the tarball. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import { it } from 'node:test';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT, readTracked, trackedPaths } from '../tools/source-tree.ts';

it('refuses to pack a fresh clone, which has no programs yet', () => {
  const clone = tempDir('clone');
  for (const path of trackedPaths().filter((one) => !one.startsWith('test/')))
    cpSync(join(ROOT, path), join(clone, path));
  const { status, stderr } = spawnSync('npm', ['pack', '--offline'], { cwd: clone, encoding: 'utf8' });
  assert.equal(status, 1);
  assert.match(stderr, /run npm ci first/);
  assert.ok(!readdirSync(clone).some((name) => name.endsWith('.tgz')));
});

it('packs every file that its pages link to', () => {
  const args = ['pack', '--dry-run', '--json', '--ignore-scripts', '--offline'];
  const { stdout } = spawnSync('npm', args, { cwd: ROOT, encoding: 'utf8' });
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }];
  const packed = files.map(({ path }) => path);
  const targets = packed
    .filter((page) => page.endsWith('.md'))
    .flatMap((page) =>
      [...readTracked(page).text.matchAll(/(?:\]\(|src(?:set)?=")(?![a-z]+:)([^)\s#"]+)/g)].map(([, link = '']) =>
        posix.join(posix.dirname(page), link).replace(/\/$/, ''),
      ),
    );
  assert.ok(targets.includes('docs/guides/console/overview-light.png'));
  const isPacked = (target: string): boolean => packed.some((path) => `${path}/`.startsWith(`${target}/`));
  assert.deepEqual(
    targets.filter((target) => !isPacked(target)),
    [],
  );
});
