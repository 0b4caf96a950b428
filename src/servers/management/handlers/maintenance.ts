/** Implements the methods of funk.v1.Node for replacing, restarting and backing up nodes. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { RefusedError } from '../../../api/handle-errors.ts';
import { InvalidRequestError, StreamLimitError } from '../../../api/management/errors.ts';
import { pacedPieces } from '../../../api/paced-backup.ts';
import type { AddNodeRequest__Output } from '../../../gen/funk/v1/AddNodeRequest.ts';
import type { AddNodeResponse } from '../../../gen/funk/v1/AddNodeResponse.ts';
import type { BackupRequest__Output } from '../../../gen/funk/v1/BackupRequest.ts';
import type { BackupResponse } from '../../../gen/funk/v1/BackupResponse.ts';
import type { DrainRequest__Output } from '../../../gen/funk/v1/DrainRequest.ts';
import type { DrainResponse } from '../../../gen/funk/v1/DrainResponse.ts';
import type { GiveRestartPermitRequest__Output } from '../../../gen/funk/v1/GiveRestartPermitRequest.ts';
import type { GiveRestartPermitResponse } from '../../../gen/funk/v1/GiveRestartPermitResponse.ts';
import type { StepDownRequest__Output } from '../../../gen/funk/v1/StepDownRequest.ts';
import type { StepDownResponse } from '../../../gen/funk/v1/StepDownResponse.ts';
import type { TakeRestartPermitRequest__Output } from '../../../gen/funk/v1/TakeRestartPermitRequest.ts';
import type { TakeRestartPermitResponse } from '../../../gen/funk/v1/TakeRestartPermitResponse.ts';
import type { AddNodeRequest__Output as ManagepbRequest } from '../../../gen/managepb/AddNodeRequest.ts';
import type { AddNodeResponse as ManagepbResponse } from '../../../gen/managepb/AddNodeResponse.ts';
import type { NodeId } from '../../../model/ids.ts';
import { encodeBackup } from '../../../wire/raft/backup-file.ts';
import { requireNodeId } from '../arguments.ts';
import { requireOperational } from '../clusterfunk-messages.ts';
import { atLeader, atNode } from '../leader-forwarder.ts';
import type { HandlerContext, UnaryHandler } from '../rpc.ts';
import { lacksTakers } from '../shard-plans.ts';
import type { UnaryCall } from '../unary-call.ts';
import { orRefusal } from './clusterfunk.ts';

// Implements AddNode and RemoveNode for both funk.v1 and managepb. AddNode makes a member a voter. RemoveNode removes a
// node from the Raft group, even if it is no longer a gossip member.

type Method = 'AddNode' | 'RemoveNode';

export const addNode: UnaryHandler<AddNodeRequest__Output, AddNodeResponse> = changeMembers('AddNode');
export const removeNode: UnaryHandler<AddNodeRequest__Output, AddNodeResponse> = changeMembers('RemoveNode');

/**
 * Creates the funk.v1 handler. It works in any state as long as there is a leader, because dead nodes have to be
 * removable while the cluster is degraded.
 */
function changeMembers(method: Method): UnaryHandler<AddNodeRequest__Output, AddNodeResponse> {
  return (context, call) => {
    const { handle, protos } = context;
    const node = requireNodeId(call.request.nodeId);
    return atLeader(context, call, protos.node[method], async () => {
      await change(method, context, call, node);
      return { leaderId: handle.view().id };
    });
  };
}

/** Creates the managepb handler, which works only in an Operational cluster. */
export function changeManagepbMembers(method: Method): UnaryHandler<ManagepbRequest, ManagepbResponse> {
  return (context, call) =>
    orRefusal(context, call, () => {
      const { handle, protos } = context;
      const view = handle.view();
      requireOperational(view);
      const node = requireNodeId(call.request.nodeId);
      return atLeader(context, call, protos.management[method], async (): Promise<ManagepbResponse> => {
        await change(method, context, call, node);
        return { nodeId: view.id };
      });
    });
}

async function change(method: Method, context: HandlerContext, call: UnaryCall<unknown>, node: NodeId): Promise<void> {
  const by = context.access.userOf(call.caller);
  if (method === 'AddNode') await context.handle.ask('addNode', { node }, call);
  else await context.handle.ask('removeNode', { node, ...(by !== undefined && { by }) }, call);
}

/**
 * Implements funk.v1 StepDown, which transfers leadership to another voter. The response identifies both the former and
 * the new leader.
 */
export function stepDown(context: HandlerContext, call: UnaryCall<StepDownRequest__Output>): Promise<StepDownResponse> {
  const { handle, protos } = context;
  return atLeader(context, call, protos.node.StepDown, async (): Promise<StepDownResponse> => {
    const former = handle.view().id;
    await handle.ask('stepDown', {}, call);
    const leader = handle.view().leader;
    return { formerLeaderId: former, leaderId: leader === former ? '' : (leader ?? '') };
  });
}

// Implements funk.v1 Drain and Undrain. Drain moves all shards off a node and responds when that is complete. Undrain
// lets the node own shards again.

export const drain: UnaryHandler<DrainRequest__Output, DrainResponse> = (context, call) => {
  const { handle, protos } = context;
  return atNode(context, call, protos.node.Drain, async () => {
    await requireTakers(context, call);
    await handle.ask('drain', {}, call);
    return { nodeId: handle.view().id };
  });
};

/** A node that has just started, or whose leader has just changed, needs a few lease renewals to become a candidate. */
const TAKER_CHECKS = 6;
const TAKER_CHECK_MS = 400;

/** Only the leader knows whether the other nodes accept shards. If none does, the drain would leave them where they are. */
async function requireTakers(context: HandlerContext, call: UnaryCall<unknown>): Promise<void> {
  const { id, shardMap } = context.handle.view();
  if (!shardMap?.owners.some(({ node }) => node === id)) return;
  for (let checks = 1; await lacksTakers(context, call, [id]); checks++) {
    if (checks === TAKER_CHECKS) throw new RefusedError('there is no other node to take the shards');
    await sleep(TAKER_CHECK_MS, undefined, { signal: call.signal });
  }
}

export const undrain: UnaryHandler<DrainRequest__Output, DrainResponse> = (context, call) => {
  const { handle, protos } = context;
  return atNode(context, call, protos.node.Undrain, async () => {
    await handle.ask('undrain', {}, call);
    return { nodeId: handle.view().id };
  });
};

// Implements funk.v1 TakeRestartPermit and GiveRestartPermit, which ensure that only one node restarts at a time.

const PERMIT_LEASE_MS = 300_000;

/**
 * Acquires the restart permit. The node that first receives the request fills in the defaults, so if no node ID is
 * given, the permit is for that node.
 */
export function takeRestartPermit(
  context: HandlerContext,
  call: UnaryCall<TakeRestartPermitRequest__Output>,
): Promise<TakeRestartPermitResponse> {
  const { handle, protos } = context;
  const { nodeId, holder: givenHolder, leaseMs: givenMs } = call.request;
  const node = requireNodeId(nodeId === '' ? handle.view().id : nodeId);
  const holder = givenHolder === '' ? node : givenHolder;
  const leaseMs = givenMs === 0 ? PERMIT_LEASE_MS : givenMs;
  const complete = { ...call, request: { nodeId: node, holder, leaseMs } };
  return atLeader(context, complete, protos.node.TakeRestartPermit, async (): Promise<TakeRestartPermitResponse> => {
    // A permit for a nonexistent node would block all other restarts until its lease expires.
    if (!handle.view().members.some(({ name }) => name === node))
      throw new InvalidRequestError(`${node} is not a known gossip member`);
    await handle.ask('takePermit', { holder, node, leaseMs }, call);
    return { leaderId: handle.view().id, holder, nodeId: node };
  });
}

export function giveRestartPermit(
  context: HandlerContext,
  call: UnaryCall<GiveRestartPermitRequest__Output>,
): Promise<GiveRestartPermitResponse> {
  const { handle, protos } = context;
  const holder = call.request.holder === '' ? handle.view().id : call.request.holder;
  const complete = { ...call, request: { holder } };
  return atLeader(context, complete, protos.node.GiveRestartPermit, async (): Promise<GiveRestartPermitResponse> => {
    await handle.ask('releasePermit', { holder }, call);
    return { leaderId: handle.view().id };
  });
}

/**
 * A caller that stops reading for this long is disconnected, because its copy of the state stays in memory until the
 * call ends.
 */
const STALLED_MS_MAX = 30_000;

type BackupCall = ServerWritableStream<BackupRequest__Output, BackupResponse>;

/**
 * Implements funk.v1 Backup, which streams a backup file in chunks at the caller's pace.
 */
export async function backup({ handle }: HandlerContext, call: BackupCall, signal: AbortSignal): Promise<void> {
  const copied = await handle.backupInParts({ signal, stale: call.request.stale });
  for await (const piece of pacedPieces(copied, encodeBackup(copied))) {
    signal.throwIfAborted();
    if (!call.write({ piece: Buffer.from(piece.buffer, piece.byteOffset, piece.length) })) await drained(call, signal);
  }
}

async function drained(call: BackupCall, signal: AbortSignal): Promise<void> {
  const timeout = AbortSignal.timeout(STALLED_MS_MAX);
  try {
    await once(call, 'drain', { signal: AbortSignal.any([signal, timeout]) });
  } catch (error) {
    signal.throwIfAborted();
    throw timeout.aborted ? new StreamLimitError('the client is not reading the backup stream') : error;
  }
}
