/**
 * Implements `funknode --signal-upgrade` and the running node's response to it. The node waits for the restart permit,
 * leaves the cluster gracefully and exits, so that its supervisor can start the new version.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ClusterCredentials, connectManagement } from '../../../src/client.ts';
import { ConfigError, type NodeConfig } from '../../../src/config/node-config.ts';
import type { FunkNode } from '../../../src/index.ts';
import { PEM_BYTES_MAX, readUserFile } from '../../../src/io/user-file.ts';
import { localEndpoint } from '../../../src/model/local-endpoint.ts';
import { TAG_EP_MANAGEMENT } from '../../../src/model/tags.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { runningProcess } from '../../../src/offline.ts';
import { EXIT_DONE } from '../exit-codes.ts';
import type { Log } from '../logging.ts';
import { directoriesBelow } from './default-directories.ts';
import { findUpgradeTarget } from './upgrade-target.ts';
import { canSendSignals } from '../../../src/io/platform/signals.ts';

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
  const folders = dataDir === undefined ? directoriesBelow(dataRoot) : [dataDir];
  const running: { readonly folder: string; readonly pid: number }[] = [];
  for (const folder of folders.filter((one) => existsSync(join(one, 'LOCK')))) {
    const pid = await runningProcess(folder).catch((error: unknown) => {
      throw refusal(folder, error);
    });
    if (pid !== undefined) running.push({ folder, pid });
  }
  const [found] = running;
  if (found === undefined)
    throw new ConfigError([
      `signal-upgrade: no running node is using ${folders.join(', ') || `a directory in ${dataRoot}`}`,
    ]);
  if (running.length > 1)
    throw new ConfigError([
      `signal-upgrade: several nodes are running, with data in ${running.map(({ folder }) => folder).join(', ')}: select one with --data-dir`,
    ]);
  const pid = signalNode(found.folder, found.pid);
  process.stdout.write(
    `Process ${pid} will stop as soon as the cluster permits a restart; its supervisor will then start the new version.\n`,
  );
  return EXIT_DONE;
}

/** Signals the node and returns its PID, which differs from `recordedPid` if the node runs in a container. */
function signalNode(folder: string, recordedPid: number): number {
  try {
    const target = findUpgradeTarget(join(folder, 'LOCK'), recordedPid);
    if ('problem' in target) throw new Error(target.problem);
    process.kill(target.pid, 'SIGUSR2');
    return target.pid;
  } catch (error) {
    throw refusal(folder, error);
  }
}

function refusal(folder: string, cause: unknown): ConfigError {
  const reason = errorMessage(cause);
  return new ConfigError([`signal-upgrade: could not signal the node using ${folder}: ${reason}`]);
}

/**
 * Stops the node once the cluster permits a restart. If the node stops for another reason first, it rejects with the
 * abort reason of `signal`.
 */
export async function stopWhenPermitted(node: FunkNode, log: Log, signal: AbortSignal): Promise<void> {
  log.say('info', 'upgrade', 'SIGUSR2: this node will stop as soon as the cluster permits a restart');
  for (let lastLogged = ''; ; ) {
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
    return { credentials: { authorities: [pem], domain: undefined } };
  }
  if (tls === undefined) return {};
  const { ca: authorities, cert: certificate, key } = tls;
  return {
    credentials: {
      authorities,
      domain: undefined,
      ...(certificate !== undefined && { certificate }),
      ...(key !== undefined && { key }),
    },
  };
}
