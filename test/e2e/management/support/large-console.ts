/**
 * Serves the console for a fake cluster with thousands of members and shards, which can change as often as the page is
 * updated.
 */
import { PageFiles } from '../../../../src/servers/console/page-files.ts';
import { Console, type ConsoleOptions } from '../../../../src/servers/console/console.ts';
import { createHttpServer } from '../../../../src/servers/metrics/http-server.ts';
import { FakeNodeHandle, fakeShardMap, fakeView } from '../../../fake-node-handle.ts';
import { FakeAuthStore } from '../../../servers/management/fake-auth-store.ts';
import { LineLogger } from '../../../servers/metrics/sample-node.ts';
import { failTest } from '../../../fake-failures.ts';

/** The status that every member reports. */
const STATUS = { version: '1.2.3', loopDelayMs: 1.5, holdsLease: true, certificateEndsInMs: 0 };

export interface LargeConsole extends AsyncDisposable {
  readonly url: string;
  /** Fails another member and reassigns shards. */
  change(): void;
}

export async function largeConsole(
  size: { readonly members: number; readonly shards: number },
  options: Partial<ConsoleOptions> = {},
): Promise<LargeConsole> {
  const members = Array.from({ length: size.members }, (_, at) => ({
    name: `node-${String(at).padStart(4, '0')}`,
    raft: at < 5 ? ('Voter' as const) : ('Nonvoter' as const),
    tags: { zone: 'abc'.charAt(at % 3), rack: String(at % 40), 'fn.reads': '1' },
  }));
  const owners = members.slice(0, 200).map(({ name }) => name);
  const view = fakeView({ id: 'node-0000', leader: 'node-0001', members });
  const handle = new FakeNodeHandle({ ...view, shardMap: fakeShardMap(owners, size.shards) });
  // The clock must advance, because the budget for requests to members refills over time.
  handle.now = () => handle.monotonicMs + performance.now();
  const console = new Console({
    handle,
    reportFailure: failTest,
    files: new PageFiles(),
    version: '1.2.3',
    wall: () => Date.now(),
    callManagement: () => Promise.resolve({ kind: 'done', response: { status: STATUS } }),
    storeFor: () => new FakeAuthStore(),
    ...options,
  });
  const endpoint = { host: '127.0.0.1', port: 0 };
  const server = await createHttpServer({
    handle,
    reportFailure: failTest,
    endpoint,
    metrics: undefined,
    logger: new LineLogger(),
    console,
  });
  let changes = 0;
  return {
    url: `http://127.0.0.1:${server.local.port}/`,
    change: () => {
      changes += 1;
      const failed = changes % size.members;
      handle.change({
        members: handle
          .view()
          .members.map((member, at) => (at === failed ? { ...member, status: 'failed' as const } : member)),
        shardMap: fakeShardMap(owners.slice(changes % 100), size.shards, 40 + changes),
      });
      handle.emit({ kind: 'waiting', text: '' });
    },
    [Symbol.asyncDispose]: () => server.close(),
  };
}
