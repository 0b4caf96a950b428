/** Implements etcd's Watch service. */
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import type { Service, ServiceContext } from './service.ts';
import { WatchReplies } from './watch-replies.ts';
import { WatchStream } from './watch-stream.ts';

/** The default interval between progress notifications to an idle watch, as in etcd. */
const PROGRESS_MS = 600_000;
/** The maximum jitter as a fraction of the interval. It spreads out the notifications of streams opened together. */
const JITTER = 0.1;
/** The golden ratio. The fractional parts of its multiples are evenly distributed between 0 and 1. */
const GOLDEN = 0.618_033_988_749_895;

export function watchService(context: ServiceContext): Service {
  const replies = new WatchReplies(context);
  const { progressIntervalMs = PROGRESS_MS } = context;
  let opened = 0;

  const open = (call: GrpcCall): void => {
    const { header, store, storeFor } = context;
    const stream = new WatchStream(call, { header, store: storeFor?.(call) ?? store }, replies);
    opened += 1;
    const intervalMs = progressIntervalMs * (1 + ((opened * GOLDEN) % 1) * JITTER);
    const timer = setInterval(() => stream.notifyProgress(), intervalMs).unref();
    stream.onClosed = () => clearInterval(timer);
  };
  return { '/etcdserverpb.Watch/Watch': { kind: 'stream', open } };
}
