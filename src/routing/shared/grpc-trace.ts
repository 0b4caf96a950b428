/** Builds the span name and attributes of a gRPC call, following OpenTelemetry's semantic conventions. */
import { status as Status } from '@grpc/grpc-js';
import type { TracedRequest, TraceEnd } from './request-trace.ts';

/** `path` has the form `/package.Service/Method`. */
export function grpcRequest(path: string): Pick<TracedRequest, 'name' | 'attributes'> {
  const name = path.slice(1);
  return { name, attributes: { 'rpc.system.name': 'grpc', 'rpc.method': name } };
}

export function grpcEnd(code: Status): TraceEnd {
  const name = Status[code] ?? String(code);
  return { attributes: { 'rpc.status_code': name }, error: code === Status.OK ? undefined : name };
}
