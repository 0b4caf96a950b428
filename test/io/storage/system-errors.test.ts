/** Tests the system errors whose names do not explain them. Node.js reports some as `UNKNOWN`. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants } from 'node:os';
import { join } from 'node:path';
import { describe, it, mock } from 'node:test';
import { DamagedLogError, isDiskFull } from '../../../src/io/storage/disk-errors.ts';
import { readOrDamage, writeFileDurably } from '../../../src/io/storage/disk-files.ts';
import { SystemDisk } from '../../../src/io/storage/system-disk.ts';
import { tempDir } from '../../support/temp-dir.ts';

function failing(call: 'readSync' | 'writeSync' | 'fsyncSync', code: string, errno: number): Disposable {
  const mocked = mock.method(fs, call, () => {
    throw Object.assign(new Error(`${code}: unknown error`), { code, errno: -errno });
  });
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]: () => {
      mocked.mock.restore();
      syncBuiltinESMExports();
    },
  };
}

it('a file system that cannot sync a directory is named as the cause', { skip: process.platform === 'win32' }, () => {
  using _ = failing('fsyncSync', 'EINVAL', constants.errno.EINVAL);
  const message = /EINVAL: this file system cannot sync it, .* on a local disk/;
  assert.throws(() => new SystemDisk().syncDirectory(tempDir('shared')), { exitCode: 74, message });
});

describe('a system error without a name', { skip: process.platform === 'win32' && 'Windows has other codes' }, () => {
  const directory = tempDir('errno');
  const write = (): void => writeFileDurably(new SystemDisk(), directory, 'file', Uint8Array.of(1));

  for (const code of ['UNKNOWN', `Unknown system error -${constants.errno.EDQUOT}`])
    it(`is a full disk if the quota is exceeded (${code})`, () => {
      using _ = failing('writeSync', code, constants.errno.EDQUOT);
      assert.throws(write, (error) => isDiskFull(error) && error.errno === 'EDQUOT');
    });

  it("is damage if the file system's checksum does not match", () => {
    write();
    using _ = failing('readSync', 'UNKNOWN', constants.errno.EBADMSG);
    const result = readOrDamage(new SystemDisk(), join(directory, 'file'));
    assert.ok(result instanceof DamagedLogError);
    assert.match(result.message, /EBADMSG/);
  });
});
