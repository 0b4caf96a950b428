/** Opens gRPC streams in a way that an application's tracer records correctly. */
import { type CallOptions, InterceptingCall, type Interceptor, status } from '@grpc/grpc-js';
import { withoutContext } from './no-context.ts';

/**
 * Calls `open` outside the caller's context, which the stream outlives. A client can end a watch only by canceling it,
 * and a tracer would record that as an error, so a stream that is canceled once `isDone` ends with the status OK.
 */
export function openStream<Stream>(open: (options: CallOptions) => Stream, isDone: () => boolean): Stream {
  const interceptor: Interceptor = (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, _listener, start) =>
        start(metadata, {
          onReceiveStatus: (end, next) =>
            next(end.code === status.CANCELLED && isDone() ? { ...end, code: status.OK } : end),
        }),
    });
  return withoutContext(() => open({ interceptors: [interceptor] }));
}
