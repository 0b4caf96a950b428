/** The building blocks of the etcd services. */
import type { Client } from '@grpc/grpc-js';
import { METHODS, type Messages, type Methods } from '../../gen/etcd-messages.ts';
import type { Logins } from '../../api/access/access-control.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { GrpcCall, GrpcMethod } from '../../io/grpc/grpc-call.ts';
import { isLargeReply, type LargeReply } from '../../io/grpc/large-reply.ts';
import { decodeRequest, encodeMessage, type MessageInit } from '../../wire/etcd/message-codec.ts';
import type { MessageWriter } from '../../wire/etcd/message-writer.ts';
import { endWithError } from './etcd-error.ts';
import type { ReplyHeader } from './reply-header.ts';

/** The dependencies that are available to a service. */
export interface ServiceContext {
  readonly handle: NodeHandle;
  readonly store: StoreAccess;
  /**
   * Returns the restricted store for a stream's caller, if access control applies. Streams share their encoded
   * messages, so a single service instance handles all of them.
   */
  readonly storeFor?: (call: GrpcCall) => StoreAccess | undefined;
  readonly header: ReplyHeader;
  /**
   * The shared writer, which encodes one reply at a time. Each reply must be completed with `finish` in the same event
   * loop turn.
   */
  readonly writer: MessageWriter;
  readonly logins: Logins;
  /**
   * The connections shared by calls that are being relayed to the leader. Without this, each call opens its own
   * connection.
   */
  readonly leaderClients?: LeaderClients;
  /** The maximum request size. Default: 1.5 MiB. */
  readonly requestBytesMax?: number;
  /** The maximum number of operations in a transaction. Without it, only the store applies its limit. */
  readonly txnPartsMax?: number | undefined;
  /** The interval between progress notifications to an idle watch. Default: 10 min. */
  readonly progressIntervalMs?: number;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
}

/** The methods of a service, by path. */
export type Service = Readonly<Partial<Record<keyof Methods, GrpcMethod>>>;

/** A service is created again for every call whose permissions are checked, so it must be cheap and stateless. */
export type CreateService = (context: ServiceContext) => Service;

type Request<Path extends keyof Methods> = Messages[Methods[Path]['request']];
type Response<Path extends keyof Methods> = MessageInit<Messages[Methods[Path]['response']]>;

/**
 * Creates a unary method whose request and response are decoded objects. To respond with an error, throw an
 * {@link EtcdError}.
 *
 * ```ts
 * const service: Service = {
 *   ...unary('/etcdserverpb.Cluster/MemberList', async (request) => ({
 *     header: header.at(store.revision),
 *     members: [...],
 *   })),
 * };
 * ```
 */
export function unary<Path extends keyof Methods>(
  path: Path,
  respond: (request: Request<Path>, call: GrpcCall) => Response<Path> | Promise<Response<Path> | LargeReply>,
): Service {
  const { request: requestName, response: responseName } = METHODS[path];
  const handle = async (call: GrpcCall, bytes: Uint8Array): Promise<void> => {
    try {
      const request = decodeRequest(requestName, bytes) as Request<Path>;
      const response = await respond(request, call);
      if (isLargeReply(response)) call.replyLarge(response);
      else call.reply(encodeMessage(responseName, response as never));
    } catch (error) {
      endWithError(call, error);
    }
  };
  return { [path]: { kind: 'unary', handle: (call: GrpcCall, bytes: Uint8Array) => void handle(call, bytes) } };
}

/** The open clients, keyed by target, each with its number of in-flight calls. */
export type LeaderClients = Map<string, { readonly client: Client; calls: number }>;
