/** Runs the rehearsal in docs/guides/backup-restore.md beside the cluster that the backup came from. */
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { E2E_TIMEOUT_MS, FUNKCTL, freshClusterName, Scratch, START, settled } from '../support/node-process.ts';
import { funkctlInProcess } from '../support/program-runs.ts';

const skip = spawnSync('unshare', ['--net', 'ip', 'link']).status !== 0 && 'needs root, unshare and ip';

it('a rehearsal lists the keys of the backup, and the live cluster keeps serving', { skip }, async () => {
  await using scratch = new Scratch();
  const { directory } = scratch;
  const cluster = freshClusterName();
  const live = scratch.start({ id: 'n1', cluster, args: ['--zeroconf'] });
  await settled([live]);
  assert.equal((await funkctlInProcess(live, 'kv', 'put', 'saved-key', '1')).code, 0);
  assert.equal((await funkctlInProcess(live, 'backup', join(directory, 'FILE.backup'))).code, 0);
  for (const [name, program] of Object.entries({ funknode: START, funkctl: FUNKCTL }))
    writeFileSync(join(directory, name), `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`, { mode: 0o755 });
  const guide = readFileSync(new URL('../../../../docs/guides/backup-restore.md', import.meta.url), 'utf8');
  const script = /^sudo (unshare.*?^EOF)$/msu.exec(guide)?.[1] ?? '';
  const env = { PATH: `${directory}:${process.env['PATH']}`, HOME: directory };
  const { stdout } = await promisify(execFile)('sh', ['-c', script], { cwd: directory, env, timeout: E2E_TIMEOUT_MS });
  assert.match(stdout, /^saved-key$/m);
  assert.equal((await funkctlInProcess(live, 'kv', 'put', 'later-key', '1')).code, 0);
});
