/**
 * Runs a command as root in its own network, mount, PID, cgroup, UTS and IPC namespaces. The network has only loopback,
 * and the root directory is a temporary copy of `Roots.tools`, with these additions:
 *
 * - `/checkout`: this checkout, read-only.
 * - `/input`: the tarball from `npm pack`, and its contents in `package/`, read-only.
 * - `/roots/server`, `/roots/image`, `/roots/python` and `/opt/kubernetes`: the other roots, read-only.
 * - `/var/cache/npm`: a copy of the npm cache. In all roots, npm works offline and expects its cache at this path.
 * - `/scratch`: the working directory, which can hold the upper layers of overlays.
 * - `/logs`: the only directory that outlives the sandbox.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/source-tree.ts';
import { CACHE, type Roots } from './roots.ts';

export interface SandboxOptions {
  readonly roots: Roots;
  readonly input: string;
  readonly logs: string;
  /** The cgroup version that is mounted at `/sys/fs/cgroup`. */
  readonly cgroupVersion: 1 | 2;
  readonly limitMinutes: number;
  /** Ends the sandbox early. */
  readonly signal: AbortSignal;
}

/** Resolves with the command's exit code, once the sandbox has been removed. */
export async function runInSandbox(command: readonly string[], options: SandboxOptions): Promise<number> {
  const { roots, signal } = options;
  if (options.cgroupVersion === 1 && !/^\d+:memory:/mu.test(readFileSync('/proc/self/cgroup', 'utf8')))
    throw new Error('this environment needs cgroup v1: boot with systemd.unified_cgroup_hierarchy=0');
  mkdirSync(options.logs, { recursive: true });
  const env = {
    PATH: `${process.env['PATH']}:/usr/sbin:/sbin`,
    SCRATCH: join(CACHE, `funknode-sandbox-${randomUUID().slice(0, 8)}`),
    TOOLS: roots.tools,
    SERVER: roots.server,
    IMAGE: roots.image,
    PYTHON: roots.python,
    KUBERNETES: roots.kubernetes,
    NPM: roots.npm,
    CHECKOUT: ROOT,
    INPUT: options.input,
    LOGS: options.logs,
    CGROUP_VERSION: String(options.cgroupVersion),
    LIMIT_S: String(Math.ceil(options.limitMinutes * 60)),
  };
  // The supervisor has its own process group, so that it outlives a signal to the runner's group and can clean up.
  const supervisor = spawn(join(ROOT, 'test/deploy/sandbox.sh'), ['supervise', ...command], {
    env,
    detached: true,
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  const end = (): void => void supervisor.stdin.destroy();
  signal.addEventListener('abort', end);
  const [code] = (await once(supervisor, 'exit')) as [number | null];
  signal.removeEventListener('abort', end);
  end();
  return code ?? 1;
}
