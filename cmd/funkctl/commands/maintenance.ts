/** The commands for replacing and restarting nodes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ClusterMember, type ManagementClient } from '../../../src/client.ts';
import {
  type AnnouncedCertificate,
  announcedCertificate,
  haveSameCertificate,
} from '../../../src/model/security/node-certificate.ts';
import { namedKey, poolKeyAdvice, sharedCertificateText } from '../../../src/model/cluster/removal.ts';
import { isSecretDomain } from '../../../src/model/security/identity.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { withTarget, withVoter } from '../any-node.ts';
import { withNode } from '../connection.ts';
import { despiteElections, isOutcomeUnknown } from '../elections.ts';
import { nodeResolver, resolveNode } from '../host-names.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { EXIT_KEEPS_ACCESS, EXIT_TIMED_OUT, ExitError, exitCodeOf } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

/** `funkctl node add`: adds a node to the cluster as a voter. */
export async function addNode(argument: string, options: GlobalOptions): Promise<void> {
  const { node, leaderId, members } = await withVoter(options, async (client) => {
    const { members } = await client.members();
    const node = nodeResolver(members, 'running')(argument);
    return { node, members, leaderId: await client.addNode(node) };
  });
  if (!members.some(({ name, serfState, isRemoved }) => name === node && (serfState === 'alive' || isRemoved)))
    printNotice(
      `Node ${node} is not running, so only its certificate was readmitted: start it with an empty data directory, or run this command again after you have started it with its data`,
    );
  if (options.json) return printJson({ nodeId: node, leaderId, added: true });
  printLine(`Node ${printable(node)} added to cluster`);
}

/**
 * `funkctl node rm`: removes a node from the cluster. This works even if the node is dead, is unknown to gossip, or is
 * the one handling the request.
 */
export async function removeNode(argument: string, options: GlobalOptions): Promise<void> {
  let removal: Removal | undefined;
  const { node, leaderId, warning, keepsAccess } = await withVoter(
    { ...options, isIdempotent: true },
    async (client) => {
      removal ??= await planRemoval(client, argument);
      return { ...removal, leaderId: await remove(client, removal) };
    },
  );
  if (warning !== undefined) printNotice(`Warning: ${warning}`);
  if (options.json) printJson({ nodeId: node, leaderId, removed: true, ...(keepsAccess && { keepsAccess }) });
  else printLine(`${namedKey(node) === undefined ? 'Node' : 'Key'} ${printable(node)} removed from cluster`);
  if (keepsAccess) throw new ExitError(EXIT_KEEPS_ACCESS, '');
}

interface Revocation {
  readonly warning?: string;
  /** Whether the removed node's machine may still be able to access the cluster. */
  readonly keepsAccess?: boolean;
}

interface Removal extends Revocation {
  readonly node: string;
  /** Whether an earlier attempt had an unknown outcome. */
  mayBeDone: boolean;
}

async function planRemoval(client: ManagementClient, argument: string): Promise<Removal> {
  const { members } = await client.members();
  const node = nodeResolver(members)(argument);
  return { node, ...predictRevocation(members, node, client.credentials?.domain), mayBeDone: false };
}

function predictRevocation(members: readonly ClusterMember[], node: string, domain: string | undefined): Revocation {
  const certificateOf = ({ tags }: ClusterMember): AnnouncedCertificate =>
    announcedCertificate(new Map(Object.entries(tags)));
  const own = members.filter(({ name }) => name === node).map(certificateOf)[0];
  // A node with the secret has a voter's certificate, which announces no expiry time.
  if (isSecretDomain(domain) && (own?.expiresAt ?? 0) === 0) {
    const warning =
      `the machine of the removed node ${node} keeps its access, because it has the cluster's secret or the keys ` +
      'that are derived from it: to revoke its access, follow "Changing the secret" in docs/guides/security.md';
    return { warning, keepsAccess: true };
  }
  if (own === undefined) {
    const hasOwnCa = members.some((member) => certificateOf(member).name !== undefined);
    const warning =
      `the key of the removed node ${node} is unknown, so its machine keeps its access unless its certificate has the ` +
      `common name ${node}: remove any other name from --peer-cert-allowed-cn, or rotate your CA`;
    return hasOwnCa && namedKey(node) === undefined ? { warning, keepsAccess: true } : {};
  }
  const others = members.filter(
    ({ name, serfState, raftState, isRemoved }) =>
      name !== node && !isRemoved && (serfState === 'alive' || serfState === 'leaving' || raftState !== ''),
  );
  const sharers = others.filter((member) => haveSameCertificate(own, certificateOf(member))).map(({ name }) => name);
  if (sharers.length > 0) return { warning: sharedCertificateText(node, own.id ?? '', sharers), keepsAccess: true };
  // Only a certificate from the operator's CA has a name, and only its key can be shared.
  if (own.name === undefined || own.id === undefined) return {};
  const warning =
    `no running member shares the key of ${node}, so the cluster now rejects it: ${poolKeyAdvice(node)}. ` +
    'Neither is needed if the leader has logged that it only suspended the key';
  return { warning };
}

async function remove(client: ManagementClient, removal: Removal): Promise<string> {
  const { node } = removal;
  try {
    return await client.removeNode(node);
  } catch (error) {
    const { status } = await client.status().catch(() => {
      throw error;
    });
    // The node was removed, but its peers closed their connections before it received the response.
    if (status.nodeId === node && status.isRemoved) return status.leaderId;
    if (removal.mayBeDone && errorMessage(error).includes('already been removed')) return status.leaderId;
    removal.mayBeDone ||= isOutcomeUnknown(error);
    const isRefused = error instanceof CallRefusedError && error.reason === 'FUNK_REFUSED';
    if (!isRefused || status.leaderId !== node) throw error;
    // A leader cannot remove itself.
    await client.stepDown();
    return await client.removeNode(node);
  }
}

/** `funkctl step-down`: makes the leader transfer leadership. */
export async function stepDown(options: GlobalOptions): Promise<void> {
  const { formerLeaderId, leaderId } = await withVoter(options, (client) => client.stepDown());
  if (options.json) return printJson({ formerLeaderId, leaderId });
  printLine(`Leader node ${printable(formerLeaderId)} has stepped down`);
  if (leaderId !== '') printLine(`Leader node ${printable(leaderId)} has taken over`);
}

// `funkctl drain` moves all shards off a node, so that it can be stopped without interrupting service. `funkctl
// undrain` reverses this.

const POLL_INTERVAL_MS = 250;

/**
 * Drains a node (by default, the one that funkctl is connected to) and prints the number of remaining shards to stderr.
 */
export async function drainNode(argument: string | undefined, options: GlobalOptions): Promise<void> {
  const drained = await withTarget(argument, options, async (client, node) => {
    const { status } = await client.status();
    const name = node ?? status.nodeId;
    if (status.leaderId === '' && status.waiting !== null)
      printNotice(`waiting, because shards cannot move without a leader: ${printable(status.waiting.advice)}`);
    const finished = new AbortController();
    const progress = options.json ? Promise.resolve() : printProgress(client, name, finished.signal);
    try {
      return await client.drain({ node: name, timeoutMs: options.timeoutMs });
    } finally {
      finished.abort();
      await progress;
    }
  });
  if (options.json) return printJson({ nodeId: drained, drained: true });
  printLine(`Node ${printable(drained)} is drained`);
}

export async function undrainNode(argument: string | undefined, options: GlobalOptions): Promise<void> {
  const undrained = await withTarget(argument, options, (client, node) =>
    client.undrain({ ...(node !== undefined && { node }), timeoutMs: options.timeoutMs }),
  );
  if (options.json) return printJson({ nodeId: undrained, drained: false });
  printLine(`Node ${printable(undrained)} is not drained`);
}

/**
 * Prints a line whenever the node's shard count changes, until the drain finishes. The first line is delayed, so that a
 * rejected drain prints only the error.
 */
async function printProgress(client: ManagementClient, node: string, finished: AbortSignal): Promise<void> {
  let printed = 0;
  while (!finished.aborted) {
    await sleep(POLL_INTERVAL_MS, undefined, { signal: finished }).catch(() => undefined);
    if (finished.aborted) return;
    // If the shard map cannot be read, the drain request itself reports the cause.
    const map = await client.shardMap({ ownersOnly: true }).then(
      (response) => response.map,
      () => null,
    );
    const count = map?.owners.find((owner) => owner.nodeId === node)?.shardCount ?? 0;
    if (count !== printed && !finished.aborted) printNotice(`${printable(node)}: ${count} shards left`);
    printed = count;
  }
}

// `funkctl restart-permit`: lets scripts restart one node at a time, and only while the cluster is healthy.

const PERMIT_RETRY_MS = 1_000;

export interface PermitFlags {
  readonly holder?: string;
  readonly node?: string;
  readonly leaseMs?: number;
  /** How long to wait for the permit. If undefined, the command does not wait. */
  readonly waitMs?: number;
}

/**
 * Acquires the permit. If `waitMs` is set, it retries every second until that time has elapsed, and prints the reason
 * for the wait to stderr.
 */
export async function takePermit(flags: PermitFlags, options: GlobalOptions): Promise<void> {
  const { waitMs, ...permit } = flags;
  const until = performance.now() + (waitMs ?? 0);
  let printed = '';
  for (;;) {
    try {
      const taken = await withNode(options, async (client) => {
        const node = permit.node === undefined ? {} : { node: await resolveNode(client, permit.node, 'running') };
        const take = (): ReturnType<typeof client.takeRestartPermit> =>
          client.takeRestartPermit({ ...permit, ...node });
        return await (waitMs === undefined ? despiteElections(client, options, take) : take());
      });
      if (options.json) return printJson({ ...taken, taken: true });
      return printLine(`${printable(taken.holder)} may restart node ${printable(taken.nodeId)}`);
    } catch (error) {
      // Keep retrying while there is no leader.
      if (waitMs === undefined || !isRetryable(error)) throw error;
      const { message } = error;
      if (performance.now() + PERMIT_RETRY_MS > until)
        throw new ExitError(
          EXIT_TIMED_OUT,
          `the restart permit was not granted within ${formatDuration(waitMs)}: ${message}`,
          {
            cause: error,
          },
        );
      if (message !== printed) printNotice(`waiting: ${printable(message)}`);
      printed = message;
      await sleep(PERMIT_RETRY_MS);
    }
  }
}

export async function releasePermit(holder: string | undefined, options: GlobalOptions): Promise<void> {
  const leaderId = await withNode(options, (client) =>
    despiteElections(client, options, () => client.releaseRestartPermit(holder)),
  ).catch((error: unknown) => {
    if (!(error instanceof CallRefusedError) || !error.message.includes('holds the permit')) throw error;
    const what = `${printable(error.message)}: to release it, pass that holder as --holder`;
    throw new ExitError(exitCodeOf(error), what, { cause: error });
  });
  if (options.json) return printJson({ leaderId, given: true });
  printLine('Permit released');
}

const RETRYABLE: ReadonlySet<string> = new Set([
  'FUNK_REFUSED',
  'FUNK_NO_LEADER',
  'FUNK_NOT_LEADER',
  'FUNK_LEADER_UNREACHABLE',
  'FUNK_NODE_UNREACHABLE',
  'FUNK_OUTCOME_UNKNOWN',
]);

function isRetryable(error: unknown): error is Error {
  const refusal = error instanceof ExitError ? error.cause : error;
  return refusal instanceof CallRefusedError && RETRYABLE.has(refusal.reason);
}
