/**
 * Watches a node over gRPC and prints its state, the members and all changes, until the node stops or you press Ctrl-C.
 * After `npm run build`, run `node dist/examples/client.js [host:port]`. The default is port 7948 on this machine.
 */
import { connectManagement, FunkError, UnreachableError, type WatchChange } from 'funknode/client';

const SHARD = 4711;
const EXIT_FAILED = 1;
const EXIT_UNREACHABLE = 3;

function printChange(change: WatchChange): void {
  switch (change.kind) {
    case 'status': {
      const { nodeId, state, role, leaderId } = change.status;
      console.log(`status: ${nodeId} is ${state}, role: ${role}, leader: ${leaderId === '' ? 'unknown' : leaderId}`);
      return;
    }
    case 'members':
      for (const { name, serfState, role } of change.members) console.log(`member: ${name} ${serfState}, ${role}`);
      return;
    case 'member':
      console.log(`member: ${change.member.name} ${change.member.serfState}, ${change.member.role}`);
      return;
    case 'memberRemoved':
      console.log(`member: ${change.name} removed`);
      return;
    case 'shardMap': {
      const { version, owners } = change.shardMap;
      console.log(`shard map ${version}: ${owners.map((owner) => `${owner.nodeId} ${owner.shardCount}`).join(', ')}`);
      return;
    }
    case 'notice':
      console.log(`notice: ${change.notice.kind} ${change.notice.text}`);
      return;
    case 'synced':
      console.log('synced: the initial state is complete, and changes follow');
      return;
  }
}

/** Prints whether the node serves one shard, and then every change, until `signal` is aborted or the call fails. */
async function watch(address: string, signal: AbortSignal): Promise<void> {
  const client = await connectManagement(address, { signal });
  try {
    const { owned, epoch, nodeId } = await client.owns(SHARD);
    if (owned) console.log(`shard ${SHARD}: served by ${nodeId}, fencing token ${epoch}`);
    else console.log(`shard ${SHARD}: not served by ${nodeId}`);
    for await (const change of client.watch({ signal })) printChange(change);
  } finally {
    client.close();
  }
}

function reportFailure(error: unknown): void {
  if (!(error instanceof FunkError)) throw error;
  // Errors have a stable code. The message is meant for humans.
  console.error(`${error.code}: ${error.message}`);
  process.exitCode = error instanceof UnreachableError ? EXIT_UNREACHABLE : EXIT_FAILED;
}

const interrupted = new AbortController();
process.once('SIGINT', () => interrupted.abort());
try {
  await watch(process.argv[2] ?? '127.0.0.1', interrupted.signal);
} catch (error) {
  if (!interrupted.signal.aborted) reportFailure(error);
}
