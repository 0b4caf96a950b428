/**
 * Watches a node over gRPC and prints its state, the members and all changes, until the node stops or you press Ctrl-C.
 * After building, run `node dist/examples/client.js [host:port]`. The default is port 7948 on this machine.
 */
import { connectManagement, FunkError, UnreachableError, type WatchChange } from '../src/client.ts';

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

function show(change: WatchChange): void {
  switch (change.kind) {
    case 'status': {
      const { nodeId, state, role, leaderId } = change.status;
      say(`status: ${nodeId} is ${state}, role: ${role}, leader: ${leaderId === '' ? 'unknown' : leaderId}`);
      return;
    }
    case 'members':
      for (const { name, serfState, role } of change.members) say(`member: ${name} ${serfState}, ${role}`);
      return;
    case 'member':
      say(`member: ${change.member.name} ${change.member.serfState}, ${change.member.role}`);
      return;
    case 'memberRemoved':
      say(`member: ${change.name} removed`);
      return;
    case 'shardMap': {
      const { version, owners } = change.shardMap;
      say(`shard map ${version}: ${owners.map((owner) => `${owner.nodeId} ${owner.shardCount}`).join(', ')}`);
      return;
    }
    case 'notice':
      say(`notice: ${change.notice.kind} ${change.notice.text}`);
      return;
    case 'synced':
      say('synced: the initial state is complete, and changes follow');
      return;
  }
}

async function watch(address: string): Promise<number> {
  const aborter = new AbortController();
  process.once('SIGINT', () => aborter.abort());
  try {
    const client = await connectManagement(address, { signal: aborter.signal });
    try {
      const shard = 4711;
      const { owned, epoch, nodeId } = await client.owns(shard);
      say(`shard ${shard}: ${owned ? `served by ${nodeId}, fencing token ${epoch}` : `not served by ${nodeId}`}`);
      for await (const change of client.watch({ signal: aborter.signal })) show(change);
      return 0;
    } finally {
      client.close();
    }
  } catch (error) {
    if (aborter.signal.aborted) return 0;
    if (!(error instanceof FunkError)) throw error;
    // Errors have a stable code. The message is meant for humans.
    process.stderr.write(`${error.code}: ${error.message}\n`);
    return error instanceof UnreachableError ? 3 : 1;
  }
}

process.exitCode = await watch(process.argv[2] ?? '127.0.0.1');
