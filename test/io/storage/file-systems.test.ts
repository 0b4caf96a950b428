/**
 * Tests the log on every type of file system that can be mounted on this machine, each in its own mount namespace. See
 * testing.md 5.
 */
// Command: npm run test:real
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { skipWithoutMounts } from '../../e2e/support/small-disk.ts';
import { programPath, runProgram } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';

const PROGRAM: string = fileURLToPath(new URL('./programs/drive-log.js', import.meta.url));
const STEPS = budget({ full: 200, long: 5_000 });
const IMAGE_BYTES = 320 * 1024 * 1024;
const MAKERS: Readonly<Record<string, readonly string[]>> = {
  ext4: ['mkfs.ext4', '-q', '-F'],
  xfs: ['mkfs.xfs', '-q', '-f'],
  btrfs: ['mkfs.btrfs', '-q', '-f'],
};

function skipWithoutImages(kind: string): string | false {
  const [maker = ''] = MAKERS[kind] ?? [];
  if (programPath(maker) === undefined) return `${maker} is not installed`;
  return existsSync('/dev/loop-control') ? false : 'there are no loop devices';
}

describe('the log on a real file system', { skip: skipWithoutMounts() }, () => {
  const root = tempDir('mounts');

  async function drive(kind: string, mount: string): Promise<string> {
    const folder = join(root, kind);
    mkdirSync(folder);
    const script = `${mount} "$0" && mkdir "$0/data" && exec "$1" --enable-source-maps "$2" "$0/data" ${STEPS} 1`;
    return await runProgram('unshare', ['-m', 'sh', '-c', script, folder, process.execPath, PROGRAM], 600_000);
  }

  it('matches the array model on tmpfs', async (t) => {
    t.diagnostic(await drive('tmpfs', 'mount -t tmpfs -o size=64m tmpfs'));
  });

  for (const [kind, [maker = '', ...words]] of Object.entries(MAKERS))
    it(`matches the array model on ${kind}`, { skip: skipWithoutImages(kind) }, async (t) => {
      const image = join(root, `${kind}.img`);
      writeFileSync(image, '');
      truncateSync(image, IMAGE_BYTES);
      execFileSync(programPath(maker) as string, [...words, image]);
      t.diagnostic(await drive(kind, `mount -o loop ${image}`));
    });
});
