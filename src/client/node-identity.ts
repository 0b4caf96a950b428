/** Finds out which cluster a management endpoint belongs to. */
import { type Client, status } from '@grpc/grpc-js';
import { CLUSTER_ID_KEY, CREATED_KEY, HAS_LEADER_KEY, NOW_KEY, TERM_KEY } from '../api/management/grpc-options.ts';
import { loadProtos } from '../api/management/protos.ts';
import { callUnary } from '../api/management/unary-call.ts';
import { checkHealth } from '../io/channels/dial.ts';
import type { Identify } from '../io/channels/home-cluster.ts';
import type { Lineage } from '../io/channels/survey.ts';
import { deadlineIn } from '../io/deadlines.ts';
import { statusOf } from '../io/grpc-status.ts';
import { isNodeFull, retryWhileBusy } from './busy-nodes.ts';
import { WrongClusterError } from './client-errors.ts';
import { authorizationMetadata, type ClusterCredentials } from './client-options.ts';

const STATUS_TIMEOUT_MS = 10_000;
const NO_RESPONSE: readonly status[] = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED];
/** A recovery derives the new cluster's term from the time, at a rate that never changes. See token-floor.ts. */
const TERM_ORIGIN_MS = Date.UTC(2025, 0);
const MS_PER_TERM = 100;
/** Elections and differences between clocks can put the term slightly ahead of the time. */
const TERM_LEAD_MS_MAX = 5_000;

/** `createdMs` is 0 if the node does not know or report it. */
interface NodeIdentity extends Lineage {
  readonly id: string;
}

/**
 * If `clusterName` returns a name, a node in a cluster with another name is rejected with `WrongClusterError`. That takes
 * a more expensive call, which is skipped in the cluster whose ID `knownId` returns.
 */
export function identifyNode(
  credentials: () => ClusterCredentials | undefined,
  clusterName?: () => string | undefined,
  knownId?: () => string | undefined,
): Identify {
  return async (client, signal, needsLeader) => {
    let node: NodeIdentity | undefined;
    try {
      const name = clusterName?.();
      const id = knownId?.();
      const checked = name === undefined || id !== undefined ? await fromHealthCheck(client, signal) : undefined;
      if (name === undefined || checked?.id === id) node = checked;
      node ??= await retryWhileBusy(() => fromStatus(client, signal, credentials(), name), STATUS_TIMEOUT_MS, signal);
    } catch (error) {
      if (error instanceof WrongClusterError || isNodeFull(error) || NO_RESPONSE.includes(statusOf(error).code))
        throw error;
    }
    if (needsLeader && node?.hasLeader !== true) throw new Error('the node has no leader');
    return { id: node?.id, lineage: node?.createdMs ? node : undefined };
  };
}

/** A health check needs no permission. */
async function fromHealthCheck(client: Client, signal: AbortSignal): Promise<NodeIdentity | undefined> {
  const request = authorizationMetadata();
  request.set(CLUSTER_ID_KEY, '?');
  const headers = (await checkHealth(client, request, signal)).headers.getMap();
  if (headers[HAS_LEADER_KEY] === undefined) return undefined;
  return {
    id: String(headers[CLUSTER_ID_KEY] ?? ''),
    hasLeader: headers[HAS_LEADER_KEY] === 'true',
    createdMs: Number(headers[CREATED_KEY] ?? 0),
    recoveredAt: recoveryTime(Number(headers[TERM_KEY] ?? 0), Number(headers[NOW_KEY] ?? 0)),
  };
}

async function fromStatus(
  client: Client,
  signal: AbortSignal,
  credentials: ClusterCredentials | undefined,
  name: string | undefined,
): Promise<NodeIdentity | undefined> {
  const deadline = deadlineIn(STATUS_TIMEOUT_MS);
  const metadata = authorizationMetadata(credentials);
  const options = { deadline, signal, metadata, errorOf: (error: Error) => error };
  const node = (await callUnary(client, loadProtos().node.GetStatus, {}, options)).status;
  if (node === null) return undefined;
  if (name !== undefined && node.clusterName !== name)
    throw new WrongClusterError(`${node.nodeId} belongs to cluster "${node.clusterName}", not "${name}"`);
  return {
    id: node.clusterId,
    hasLeader: node.leaderId !== '',
    createdMs: node.createdMs,
    recoveredAt: recoveryTime(node.term, node.nowMs),
  };
}

/** `nowMs` is the node's time, so the client's clock need not agree with it. */
function recoveryTime(term: number, nowMs: number): number {
  if (nowMs < TERM_ORIGIN_MS) return Number.NEGATIVE_INFINITY;
  const ageMs = nowMs - (TERM_ORIGIN_MS + term * MS_PER_TERM);
  // A term that was raised far into the future says nothing about when that happened.
  return ageMs < -TERM_LEAD_MS_MAX ? Number.NEGATIVE_INFINITY : performance.now() - ageMs;
}
