/**
 * Creates gRPC clients for cluster nodes. This is separate from `secure-connect.ts` so that a node loads the gRPC
 * package only when it calls another node.
 */
import * as grpc from '@grpc/grpc-js';
import type { SecureContext } from 'node:tls';
import { parseEndpoint } from '../../model/endpoint.ts';
import { openChannel } from '../channels/channel.ts';
import type { HomeCluster } from '../channels/home-cluster.ts';
import { THREAD } from '../platform/own-thread.ts';
import type { SecureConnect } from './secure-connect.ts';
import { SERVER_NAME } from './secure-options.ts';

/** Disables gRPC's logging to stderr, which any peer can trigger, unless the application shares that setting. */
export function silenceGrpc(): void {
  if (THREAD.isOwn) grpc.setLogVerbosity(grpc.logVerbosity.NONE);
}

/**
 * Creates a client that connects on its first call, and follows a host name to its current addresses. `target` uses
 * gRPC's syntax, such as `dns:///10.0.0.1:7948`. With `home`, it uses only connections to that cluster.
 */
export function grpcClient(
  connect: SecureConnect,
  target: string,
  options: grpc.ChannelOptions,
  home?: HomeCluster,
): grpc.Client {
  silenceGrpc();
  const secured = connect.options(parseEndpoint(target.replace(/^dns:\/\/\//, ''))?.host);
  if (secured === undefined) return clientOf(target, grpc.credentials.createInsecure(), options, home);
  const { secureContext, checkServerIdentity } = secured;
  const credentials = grpc.credentials.createFromSecureContext(secureContext as SecureContext, {
    ...(checkServerIdentity && { checkServerIdentity }),
  });
  return clientOf(target, credentials, { ...options, 'grpc.ssl_target_name_override': SERVER_NAME }, home);
}

function clientOf(
  target: string,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions,
  home: HomeCluster | undefined,
): grpc.Client {
  return new grpc.Client(target, credentials, { channelOverride: openChannel(target, credentials, options, { home }) });
}
