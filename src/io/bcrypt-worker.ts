/** The worker thread that verifies or hashes one password with bcrypt, and then exits. */
import { createRequire } from 'node:module';
import { parentPort, workerData } from 'node:worker_threads';
import type { BcryptJob } from './bcrypt.ts';

const { compareSync, hashSync } = createRequire(import.meta.url)('bcryptjs') as {
  readonly compareSync: (password: string, hash: string) => boolean;
  readonly hashSync: (password: string, cost: number) => string;
};
const job = workerData as BcryptJob;
parentPort?.postMessage('hash' in job ? compareSync(job.password, job.hash) : hashSync(job.password, job.cost));
