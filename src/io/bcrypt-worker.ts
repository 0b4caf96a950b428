/** The worker thread that verifies one password against a bcrypt hash, and then exits. */
import { createRequire } from 'node:module';
import { parentPort, workerData } from 'node:worker_threads';
import type { BcryptCheck } from './bcrypt.ts';

const { compareSync } = createRequire(import.meta.url)('bcryptjs') as {
  readonly compareSync: (password: string, hash: string) => boolean;
};
const { password, hash } = workerData as BcryptCheck;
parentPort?.postMessage(compareSync(password, hash));
