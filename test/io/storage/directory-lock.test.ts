/** BusyBox has a `flock` of its own, which knows fewer options than that of util-linux. */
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

/** A folder for PATH with a `flock` that takes the options of BusyBox's alone, and ends with 1 for others as for a lock of somebody else. */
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

describe('a data directory with the flock of BusyBox, as on Alpine', {
  skip: process.platform !== 'linux' && 'requires Linux',
}, () => {
  const { PATH } = process.env;
  after(() => {
    process.env['PATH'] = PATH;
  });

  it('locks, finds locked, and chooses among slots', async () => {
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

  it('takes no complaint for a lock of another', async () => {
    process.env['PATH'] = `${busyBoxFolder('echo "flock: bad address" >&2; exit 1')}:${PATH}`;
    const error = await refusal(openDataDirectory(tempDir('data', root)), FlockUnusableError);
    assert.match(error.message, /`flock` exited with 1: flock: bad address$/);
  });
});
