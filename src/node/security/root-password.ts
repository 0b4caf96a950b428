/** Sets the `root` user's password to the one that `funknode recover root-password` wrote to the data directory. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Logins } from '../../api/access/access-control.ts';
import { changeAuth, readAuth } from '../../api/access/auth-store.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { ROOT_PASSWORD_FILE } from '../../io/offline/root-password.ts';
import { removeDurably } from '../../io/storage/durable-files.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const ROOT = 'root';
const RETRY_MS = 1_000;

interface Dependencies {
  readonly store: StoreAccess;
  readonly logins: Pick<Logins, 'hash'>;
  readonly logger: Logger;
}

/** Retries until a leader has accepted the password. Returns a function that stops the retries. */
export function applyPendingRootPassword(dataDir: string, deps: Dependencies): () => void {
  let isStopped = false;
  let timer: NodeJS.Timeout | undefined;
  const attempt = (): void => {
    applyPasswordFile(join(dataDir, ROOT_PASSWORD_FILE), deps).catch((error: unknown) => {
      if (isStopped) return;
      deps.logger.log('warn', 'security', {
        text: `the new root password has not been applied yet: ${errorMessage(error)}`,
      });
      timer = setTimeout(attempt, RETRY_MS).unref();
    });
  };
  attempt();
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}

async function applyPasswordFile(path: string, { store, logins, logger }: Dependencies): Promise<void> {
  const password = await readFile(path, 'utf8').catch(() => undefined);
  if (password === undefined) return;
  const passwordHash = await logins.hash(password);
  const root = (await readAuth(store)).users.find(({ name }) => name === ROOT);
  if (root === undefined) await changeAuth(store, { kind: 'addUser', user: ROOT, passwordHash });
  else await changeAuth(store, { kind: 'setPassword', user: ROOT, passwordHash });
  if (root?.roles.includes(ROOT) !== true) await changeAuth(store, { kind: 'grantRole', user: ROOT, role: ROOT });
  // Remove the file durably. If it reappeared after a power failure, it would undo later password changes.
  await removeDurably(path);
  logger.log('warn', 'security', {
    text: 'the root user now has the password set by "funknode recover root-password"',
  });
}
