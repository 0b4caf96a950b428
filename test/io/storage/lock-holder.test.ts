import assert from 'node:assert/strict';
import { cpSync, mkdirSync, openSync, closeSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readPreviousLockHolder, recordLockHolder } from '../../../src/io/storage/lock-holder.ts';
import type { Boot } from '../../../src/model/ids.ts';
import { tempDir } from '../../support/temp-dir.ts';

const BOOT = Number.MAX_SAFE_INTEGER as Boot;

async function recorded(lock: 'file' | 'socket'): Promise<string> {
  const directory = tempDir('lock-holder');
  if (lock === 'file') writeFileSync(join(directory, 'LOCK'), '');
  else mkdirSync(join(directory, 'LOCK'));
  await recordLockHolder(directory, BOOT);
  return directory;
}

describe("O-13: the record of a lock's holder", { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  for (const lock of ['file', 'socket'] as const)
    it(`is valid in its directory, but not in a copy, with a ${lock} lock`, async () => {
      const directory = await recorded(lock);
      const copy = tempDir('copy');
      cpSync(directory, copy, { recursive: true, preserveTimestamps: true });
      assert.equal(await readPreviousLockHolder(directory), BOOT);
      assert.equal(await readPreviousLockHolder(copy), undefined);
    });

  it('is invalid if the lock file was replaced while its holder had it open', async (t) => {
    const directory = await recorded('file');
    const held = openSync(join(directory, 'LOCK'), 'r');
    t.after(() => closeSync(held));
    rmSync(join(directory, 'LOCK'));
    writeFileSync(join(directory, 'LOCK'), '');
    assert.equal(await readPreviousLockHolder(directory), undefined);
  });

  it('is invalid on a cloned disk under another kernel, or if it is incomplete', async () => {
    const directory = await recorded('file');
    const path = join(directory, 'LOCK.holder');
    const text = readFileSync(path, 'latin1');
    for (const changed of [text.replace(/\S+\n$/, 'another-kernel\n'), text.slice(0, 20), '']) {
      writeFileSync(path, changed);
      assert.equal(await readPreviousLockHolder(directory), undefined);
    }
  });
});
