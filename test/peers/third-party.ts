/** Decides whether the tests that run third-party programs can run on this machine. */
import { existsSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { programPath, skipWithout } from './peer.ts';

export interface Requirements {
  /** Files from Debian packages. */
  readonly files?: readonly string[];
  /** A program from conda-forge. `.ci/soak` installs it and adds it to `PATH` if `micromamba` is available. */
  readonly conda?: string;
}

/** Returns a value for a test's `skip` option. With `FUNKNODE_PEERS=required`, a missing program is an error. */
export function skipUnlessAvailable(requirements: Requirements): string | false {
  if (!hasOnlyLoopback()) return 'third-party programs run only in a network namespace that has nothing but loopback';
  return skipUnlessInstalled(requirements);
}

/** Like `skipUnlessAvailable`, for a test that creates its own network namespace. */
export function skipUnlessInstalled({ files = [], conda }: Requirements): string | false {
  const missing = files.find((file) => !existsSync(file));
  if (missing !== undefined && process.env['FUNKNODE_PEERS'] === 'required')
    throw new Error(`${missing} is not installed`);
  if (missing !== undefined) return `${missing} is not installed`;
  if (conda === undefined || programPath(conda) !== undefined) return skipWithout('etcd');
  if (programPath('micromamba') === undefined) return `neither ${conda} nor micromamba is installed`;
  return process.arch === 'x64' ? skipWithout(conda) : `${conda} is installed only on x86-64`;
}

export function hasOnlyLoopback(): boolean {
  return process.platform === 'linux' && Object.keys(networkInterfaces()).every((name) => name === 'lo');
}
