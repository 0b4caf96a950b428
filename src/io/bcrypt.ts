/**
 * Verifies passwords against bcrypt hashes from etcd. Node.js has no native bcrypt, and the JavaScript implementation
 * blocks its thread for about 100 ms, so each check runs in a short-lived worker thread.
 */
import { startWorker } from './start-worker.ts';
import { workerSource } from './worker-source.ts';

export interface BcryptCheck {
  readonly password: string;
  readonly hash: string;
}

export function verifyBcrypt(check: BcryptCheck): Promise<boolean> {
  return new Promise((resolve, reject) => {
    startWorker(workerSource('bcrypt'), { workerData: check })
      .once('message', resolve)
      .once('error', reject)
      .once('exit', (code) => reject(new Error(`the bcrypt thread exited with code ${code} before it had a result`)));
  });
}
