/** Implements etcd's Watch service. */
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { STATUS } from '../../io/grpc/status.ts';
import type { Service, ServiceContext } from './service.ts';
import { LeaderPresence } from './watch-leader.ts';
import { WatchReplies } from './watch-replies.ts';
import { WatchStream } from './watch-stream.ts';

/** The interval between progress notifications to an idle watch, as in etcd. */
const PROGRESS_MS = 600_000;
/** The maximum jitter, which spreads out the notifications of streams that were opened together. */
const SPREAD_MS = 60_000;
/** The golden ratio. The fractional parts of its multiples are evenly distributed between 0 and 1. */
const GOLDEN = 0.618_033_988_749_895;

const NO_LEADER = { code: STATUS.unavailable, message: 'etcdserver: no leader' } as const;

export function watchService(context: ServiceContext): Service {
  const replies = new WatchReplies(context);
  const leaders = new LeaderPresence(context.handle);
  let opened = 0;

  const open = (call: GrpcCall): void => {
    const { header, store, storeFor } = context;
    const stream = new WatchStream(call, { header, store: storeFor?.(call) ?? store }, replies);
    opened += 1;
    const spreadMs = ((opened * GOLDEN) % 1) * SPREAD_MS;
    const timer = setInterval(() => stream.notifyProgress(), PROGRESS_MS + spreadMs).unref();
    const release = wantsLeader(call) ? leaders.watch(() => stream.end(NO_LEADER)) : undefined;
    stream.onClosed = () => {
      clearInterval(timer);
      release?.();
    };
  };
  return { '/etcdserverpb.Watch/Watch': { kind: 'stream', open } };
}

function wantsLeader({ metadata }: GrpcCall): boolean {
  return metadata.get('hasleader') === 'true';
}
