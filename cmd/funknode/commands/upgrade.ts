/**
 * Implements `funknode --signal-upgrade` and the running node's response to it. The node waits for the restart permit,
 * leaves the cluster gracefully and exits, so that its supervisor can start the new version.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ClusterCredentials, connectManagement } from '../../../src/client.ts';
import { ConfigError, type NodeConfig } from '../../../src/config/node-config.ts';
import type { FunkNode } from '../../../src/index.ts';
import { PEM_BYTES_MAX, readUserFile } from '../../../src/io/user-file.ts';
import { localEndpoint } from '../../../src/model/node/local-endpoint.ts';
import { TAG_EP_MANAGEMENT } from '../../../src/model/gossip/tags.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { runningProcess } from '../../../src/offline.ts';
import { EXIT_DONE } from '../exit-codes.ts';
import type { Log } from '../logging.ts';
import { directoriesBelow } from '../../../src/io/offline/local-directories.ts';
import { canSendSignals } from '../../../src/io/platform/signals.ts';
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { constants } from 'node:os';

const RETRY_INTERVAL_MS = 1_000;

/**
 * Signals the node that is using the configured data directory. Resolves with the exit code.
 * @throws {ConfigError} if there is not exactly one running node, or if the node cannot be signaled.
 */
export async function requestUpgrade({ dataDir, dataRoot }: NodeConfig): Promise<number> {
  if (!canSendSignals())
    throw new ConfigError([
      'signal-upgrade: Windows has no SIGUSR2: run `funkctl restart-permit acquire`, then restart the node',
    ]);
  const directories = dataDir === undefined ? directoriesBelow(dataRoot) : [dataDir];
  const running: { readonly directory: string; readonly pid: number }[] = [];
  for (const directory of directories.filter((one) => existsSync(join(one, 'LOCK')))) {
    const pid = await runningProcess(directory).catch((error: unknown) => {
      throw refusal(directory, error);
    });
    if (pid !== undefined) running.push({ directory, pid });
  }
  const [found] = running;
  if (found === undefined)
    throw new ConfigError([
      `signal-upgrade: no running node is using ${directories.join(', ') || `a directory in ${dataRoot}`}`,
    ]);
  if (running.length > 1)
    throw new ConfigError([
      `signal-upgrade: several nodes are running, with data in ${running.map(({ directory }) => directory).join(', ')}: select one with --data-dir`,
    ]);
  const pid = signalNode(found.directory, found.pid);
  process.stdout.write(
    `Process ${pid} will stop as soon as the cluster permits a restart; its supervisor will then start the new version.\n`,
  );
  return EXIT_DONE;
}

/** Signals the node and returns its PID, which differs from `recordedPid` if the node runs in a container. */
function signalNode(directory: string, recordedPid: number): number {
  try {
    const target = findUpgradeTarget(join(directory, 'LOCK'), recordedPid);
    if ('problem' in target) throw new Error(target.problem);
    process.kill(target.pid, 'SIGUSR2');
    return target.pid;
  } catch (error) {
    throw refusal(directory, error);
  }
}

function refusal(directory: string, cause: unknown): ConfigError {
  const reason = errorMessage(cause);
  return new ConfigError([`signal-upgrade: could not signal the node using ${directory}: ${reason}`]);
}

/**
 * Stops the node once the cluster permits a restart. If the node stops for another reason first, it rejects with the
 * abort reason of `signal`.
 */
export async function stopWhenPermitted(node: FunkNode, log: Log, signal: AbortSignal): Promise<void> {
  log.say('info', 'upgrade', 'SIGUSR2: this node will stop as soon as the cluster permits a restart');
  for (let lastLogged = ''; ;) {
    const refusal = await permitRefusal(node);
    signal.throwIfAborted();
    if (refusal === undefined) break;
    if (refusal !== lastLogged) log.say('info', 'upgrade', `no restart yet: ${refusal}`);
    lastLogged = refusal;
    await sleep(RETRY_INTERVAL_MS, undefined, { signal });
  }
  // Stop the node the way an operator would, so that it hands over its shards and leadership first.
  process.kill(process.pid, 'SIGTERM');
}

/**
 * Requests the restart permit. Returns the reason if it is denied, or undefined if the node may restart. The permit is
 * released once the node has restarted.
 */
async function permitRefusal(node: FunkNode): Promise<string | undefined> {
  const at = node.view().endpoints.get(TAG_EP_MANAGEMENT);
  if (at === undefined) return "the node's management port is not open yet";
  try {
    const client = await connectManagement(localEndpoint(node.config, 'management', at), credentialsOf(node));
    try {
      await client.takeRestartPermit();
      return undefined;
    } finally {
      client.close();
    }
  } catch (error) {
    // In a secured cluster, only voters may request the permit. A node that does not vote can safely restart without
    // it.
    if (error instanceof CallRefusedError && error.status === 'PERMISSION_DENIED') return undefined;
    return errorMessage(error);
  }
}

function credentialsOf({ tls, config }: FunkNode): { readonly credentials?: ClusterCredentials } {
  // Only the management port uses TLS.
  if (tls === undefined && config.tls && config.certFile !== undefined) {
    const pem = readUserFile(config.certFile, { bytesMax: PEM_BYTES_MAX, isReload: true });
    if (typeof pem !== 'string') throw new Error(`${config.certFile} ${pem.problem}`);
    return {
      credentials: {
        authorities: [pem],
        domain: undefined,
        isNode: ({ raw }) => raw.equals(new X509Certificate(pem).raw),
      },
    };
  }
  if (tls === undefined) return {};
  const { ca: authorities, cert: certificate, key } = tls;
  return {
    credentials: {
      authorities,
      domain: undefined,
      isNode: ({ raw }) => raw.equals(new X509Certificate(certificate ?? '').raw),
      ...(certificate !== undefined && { certificate }),
      ...(key !== undefined && { key }),
    },
  };
}

type UpgradeTarget = { readonly pid: number } | { readonly problem: string };

/** Matches the symlink that npm installs, or the file that it points to. */
const PROGRAM = /(?:^|\/)funknode(?:\/(?:start|main)\.js)?$/;
const PROCESS_NOT_VISIBLE =
  'its process is not visible from here: run this command in the same container as the node, and as the same user';

/**
 * Finds the process that `--signal-upgrade` can safely signal. The PID in a lock file is not sufficient on its own. It
 * is valid only in the PID namespace of the process that wrote it, and that process may be an application or an offline
 * command, which SIGUSR2 would kill. Finds the process that holds `lockFile`, which must be locked. `recordedPid` is
 * the PID stored in that file.
 */
function findUpgradeTarget(lockFile: string, recordedPid: number): UpgradeTarget {
  if (process.platform !== 'linux') {
    // Other operating systems do not have PID namespaces.
    const command = execFileSync('ps', ['-ww', '-o', 'command=', '-p', String(recordedPid)], {
      encoding: 'utf8',
      env: { PATH: process.env['PATH'] },
    });
    return programProblem(recordedPid, command.trim().split(' ')) ?? { pid: recordedPid };
  }
  // If /proc was mounted from an outer namespace, its PIDs differ from the ones that this process uses.
  if (readNamespacePids('self').join() !== String(process.pid)) return { problem: PROCESS_NOT_VISIBLE };
  const pid = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .find((name) => readNamespacePids(name).at(-1) === recordedPid && hasOpen(name, lockFile));
  if (pid === undefined) return { problem: PROCESS_NOT_VISIBLE };
  return (
    programProblem(Number(pid), readProc(pid, 'cmdline').split('\0')) ?? handlerProblem(pid) ?? { pid: Number(pid) }
  );
}

function programProblem(pid: number, [executable = '', ...words]: readonly string[]): UpgradeTarget | undefined {
  const script = words.find((word) => !word.startsWith('-')) ?? '';
  if (PROGRAM.test(script) || PROGRAM.test(executable)) return undefined;
  return {
    problem: `process ${pid} is not the funknode program; an application that embeds a node must be restarted manually`,
  };
}

function handlerProblem(pid: string): UpgradeTarget | undefined {
  const caught = BigInt(`0x${statusField(pid, 'SigCgt') ?? '0'}`);
  if (((caught >> BigInt(constants.signals.SIGUSR2 - 1)) & 1n) === 1n) return undefined;
  return {
    problem: `process ${pid} cannot accept the request now: it is starting, has already been signalled, or is an offline command`,
  };
}

/**
 * Returns a process's PID in each namespace, from the namespace that /proc belongs to down to the process's own. The
 * list is empty if the process has exited.
 */
function readNamespacePids(pid: string): readonly number[] {
  return (statusField(pid, 'NSpid') ?? statusField(pid, 'Pid'))?.split(/\s+/).map(Number) ?? [];
}

function statusField(pid: string, name: string): string | undefined {
  return new RegExp(`^${name}:\\s*(.*)$`, 'm').exec(readProc(pid, 'status'))?.[1];
}

function hasOpen(pid: string, path: string): boolean {
  const wanted = statSync(path, { bigint: true });
  const isWanted = (fd: string): boolean => {
    const found = unlessGone(() => statSync(`/proc/${pid}/fd/${fd}`, { bigint: true }));
    return found?.dev === wanted.dev && found.ino === wanted.ino;
  };
  return unlessGone(() => readdirSync(`/proc/${pid}/fd`))?.some(isWanted) === true;
}

function readProc(pid: string, name: string): string {
  return unlessGone(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? '';
}

/** Returns undefined if the process or its descriptor is gone, or belongs to another user. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
