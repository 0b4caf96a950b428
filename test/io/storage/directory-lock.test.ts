/** BusyBox has its own `flock`, which supports fewer options than the util-linux version. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import { chooseSlot } from '../../../src/io/storage/data-slots.ts';
import { DirectoryLockedError, FlockUnusableError } from '../../../src/io/storage/disk-errors.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { refusal } from './refusal.ts';

const root: string = tempDir('lock');

/**
 * Creates a directory for PATH with a `flock` that accepts only BusyBox's options. It exits with 1 for any other
 * option, which is the same code as for a held lock.
 */
function busyBoxFolder(then: string = 'exec "$real" "$@"'): string {
  const folder = tempDir('busybox', root);
  const script = `#!/bin/sh
for word in "$@"; do
  case $word in
    -[sxnu] | [0-9]*) ;;
    *) echo "flock: unrecognized option: $word" >&2; exit 1 ;;
  esac
done
real=$(PATH=\${PATH#*:} command -v flock)
${then}
`;
  writeFileSync(join(folder, 'flock'), script, { mode: 0o755 });
  return folder;
}

describe('a data directory with BusyBox’s flock, as on Alpine', {
  skip: process.platform !== 'linux' && 'requires Linux',
}, () => {
  const { PATH } = process.env;
  after(() => {
    process.env['PATH'] = PATH;
  });

  it('takes the lock, detects a held lock, and chooses among slots', async () => {
    process.env['PATH'] = `${busyBoxFolder()}:${PATH}`;
    const path = tempDir('data', root);
    const first = await openDataDirectory(path);
    await refusal(openDataDirectory(path), DirectoryLockedError);
    await first.release();
    const base = tempDir('data', root);
    const choices = [await chooseSlot(base, 'alpine'), await chooseSlot(base, 'alpine')];
    assert.deepEqual(
      choices.map((choice) => choice.path.slice(base.length)),
      ['/funknode/alpine/1', '/funknode/alpine/2'],
    );
    for (const { lock } of choices) lock.release();
  });

  it('does not mistake a flock error for a held lock', async () => {
    process.env['PATH'] = `${busyBoxFolder('echo "flock: bad address" >&2; exit 1')}:${PATH}`;
    const error = await refusal(openDataDirectory(tempDir('data', root)), FlockUnusableError);
    assert.match(error.message, /`flock` exited with 1: flock: bad address$/);
  });
});
