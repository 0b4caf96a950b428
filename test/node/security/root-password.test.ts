/** Tests resetting the root password through a file in the node's data directory. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { applyPendingRootPassword } from '../../../src/node/security/root-password.ts';
import { Users } from '../../servers/access/users.ts';
import { tempDir } from '../../support/temp-dir.ts';

test('root gets the password from the file and regains all permissions, and the file is deleted', async () => {
  const users = new Users();
  await users.enforce();
  const access = users.node();
  const folder = tempDir('root');
  const path = join(folder, 'ROOT-PASSWORD');
  await writeFile(path, 'found');
  let end = (): void => undefined;
  await new Promise<void>((resolve) => {
    const logger: Logger = { log: () => resolve(), child: () => logger };
    end = applyPendingRootPassword(folder, { store: users.store, logins: access, logger });
  });
  end();
  assert.equal(existsSync(path), false);
  assert.notEqual(await access.logIn('root', 'found'), undefined);
});
