/**
 * Two management servers on loopback, backed by fake nodes of one cluster. n1 is the leader, n2 is a follower, and n3
 * is unreachable.
 */
import type { ManagementServerOptions } from '../../../src/servers/management/server-options.ts';
import { createManagementServer, type ManagementServer } from '../../../src/servers/management/server.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { TAG_EP_SERF } from '../../../src/model/gossip/tags.ts';
import type { LogLevel, Logger } from '../../../src/model/ports/logger.ts';
import { type FakeMember, FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { failTest } from '../../fake-failures.ts';

export const LOOPBACK = { host: '127.0.0.1', port: 0 };

/** A logger that records its lines. */
export class RecordingLogger implements Logger {
  readonly lines: { readonly level: LogLevel; readonly event: string; readonly fields: object }[] = [];

  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void {
    this.lines.push({ level, event, fields });
  }

  child(): Logger {
    return this;
  }

  events(): string[] {
    return this.lines.map((line) => line.event);
  }
}

export interface ServedNode {
  readonly handle: FakeNodeHandle;
  readonly server: ManagementServer;
  readonly address: string;
}

export async function serve(
  handle: FakeNodeHandle,
  options: Partial<ManagementServerOptions> = {},
): Promise<ServedNode> {
  const server = await createManagementServer({ handle, reportFailure: failTest, endpoint: LOOPBACK, ...options });
  return { handle, server, address: formatEndpoint(server.endpoint) };
}

export interface ClusterOfTwo extends AsyncDisposable {
  readonly leader: ServedNode;
  readonly follower: ServedNode;
}

/** Starts n1 and n2. Both views also contain `others`, which defaults to the failed voter n3. */
export async function clusterOfTwo(
  others: readonly FakeMember[] = [{ name: 'n3', status: 'failed' }],
): Promise<ClusterOfTwo> {
  const leader = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
  const follower = await serve(new FakeNodeHandle(fakeView({ id: 'n2', leader: 'n1' })));
  const members = [
    { name: 'n1', management: leader.server.endpoint },
    { name: 'n2', management: follower.server.endpoint },
    ...others,
  ];
  // Make the gossip endpoints show that both nodes share a machine, because a node refuses to call the loopback address
  // of another machine.
  const beside = (id: string, other: string): NodeView => {
    const view = fakeView({ id, leader: 'n1', members });
    return { ...view, endpoints: new Map([...view.endpoints, [TAG_EP_SERF, { host: other, port: 7946 }]]) };
  };
  leader.handle.change(beside('n1', '10.0.0.2'));
  follower.handle.change(beside('n2', '10.0.0.1'));
  return {
    leader,
    follower,
    [Symbol.asyncDispose]: async () => {
      await Promise.all([leader.server.close(), follower.server.close()]);
    },
  };
}
