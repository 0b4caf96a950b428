/**
 * Verifies and creates bcrypt hashes, which etcd uses. Node.js has no native bcrypt, and the JavaScript implementation
 * blocks its thread for about 100 ms, so each job runs in a short-lived worker thread.
 */
import { startWorker } from './start-worker.ts';
import { workerSource } from './worker-source.ts';

interface BcryptCheck {
  readonly password: string;
  readonly hash: string;
}

export type BcryptJob = BcryptCheck | { readonly password: string; readonly cost: number };

/** etcd's default for `--bcrypt-cost`. */
const COST = 10;

export function verifyBcrypt(check: BcryptCheck): Promise<boolean> {
  return run(check);
}

export function hashBcrypt(password: string): Promise<string> {
  return run({ password, cost: COST });
}

function run<Result>(job: BcryptJob): Promise<Result> {
  return new Promise((resolve, reject) => {
    startWorker(workerSource('bcrypt'), { workerData: job })
      .once('message', resolve)
      .once('error', reject)
      .once('exit', (code) => reject(new Error(`the bcrypt thread exited with code ${code} before it had a result`)));
  });
}
