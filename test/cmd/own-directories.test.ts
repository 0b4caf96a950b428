import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { onlyVoterDirectory } from '../../cmd/funknode/commands/default-directories.ts';
import { tempDir } from '../support/temp-dir.ts';

const home = tempDir('state');

function dataOf(cluster: string, slot: string, file: string): string {
  const folder = join(home, 'funknode', cluster, slot);
  mkdirSync(join(folder, 'tls'), { recursive: true });
  writeFileSync(join(folder, 'tls', file), '');
  return folder;
}

it('finds the data directory of the only secured voter, and does not guess if there are several', () => {
  assert.throws(
    () => onlyVoterDirectory(home),
    /does not contain data for a voter in a secured cluster.*prints its data directory/,
  );
  const voter = dataOf('shop', '1', 'authority.pem');
  dataOf('shop', '2', 'node.pem');
  assert.equal(onlyVoterDirectory(home), voter);
  const other = dataOf('bank', '1', 'authority.pem');
  assert.throws(
    () => onlyVoterDirectory(home),
    ({ message }: Error) => message.includes('several voters') && message.includes(`: ${other}, ${voter}; specify`),
  );
});
