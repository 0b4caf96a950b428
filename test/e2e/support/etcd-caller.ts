/** A minimal gRPC client for one node's etcd API, and a helper that starts the nodes. */
import * as grpc from '@grpc/grpc-js';
import type { WatchCreateRequest, WatchResponse } from '../../../src/gen/etcd-messages.ts';
import {
  codecFor,
  type EtcdPath,
  type RequestFor,
  type ResponseFor,
  RPC,
} from '../../../src/io/etcd-client/etcd-rpc.ts';
import type { MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, type Scratch } from './node-process.ts';

export interface OpenWatch {
  readonly responses: readonly WatchResponse[];
  /** The stream's final status, as `code message`. */
  readonly ended: Promise<string>;
  requestProgress(): void;
  cancel(): void;
}

/** Starts the nodes n1, n2 and so on, with timing that tolerates a busy machine, and waits until all are voters. */
export async function startVoters(scratch: Scratch, count: number, options: readonly string[]): Promise<NodeProcess[]> {
  const cluster = freshClusterName();
  const start = (id: string, ...args: string[]): NodeProcess =>
    scratch.start({
      id,
      cluster,
      args: [...args, '--client-endpoint', '127.0.0.1:0', '--raft-profile', 'steady', ...options],
    });
  const first = start('n1', '--bootstrap');
  const seed = await first.endpoint('ep.serf');
  const nodes = [first, ...Array.from({ length: count - 1 }, (_, at) => start(`n${at + 2}`, '--join', seed))];
  using caller = new EtcdCaller(await first.endpoint('ep.client'));
  const areAllVoters = async (): Promise<boolean> => {
    const { members } = await caller.callUntilDone('/etcdserverpb.Cluster/MemberList', { linearizable: true });
    return members.filter(({ isLearner }) => !isLearner).length === count;
  };
  await until(`${count} voters`, areAllVoters, E2E_TIMEOUT_MS);
  return nodes;
}

export class EtcdCaller implements Disposable {
  readonly client: grpc.Client;
  readonly #metadata: grpc.Metadata = new grpc.Metadata();
  readonly #watches: OpenWatch[] = [];

  constructor(endpoint: string, metadata: Readonly<Record<string, string>> = {}) {
    this.client = new grpc.Client(endpoint, grpc.credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
    });
    for (const [name, value] of Object.entries(metadata)) this.#metadata.set(name, value);
  }

  call<Path extends EtcdPath>(path: Path, request: RequestFor<Path>): Promise<ResponseFor<Path>> {
    const { encode, decode } = codecFor(path);
    return new Promise((resolve, reject) => {
      this.client.makeUnaryRequest(path, encode, decode, request, this.#metadata, (error, response) =>
        response === undefined ? reject(error) : resolve(response),
      );
    });
  }

  /** Retries a call that fails with UNAVAILABLE, which an election on a busy machine can cause. */
  async callUntilDone<Path extends EtcdPath>(path: Path, request: RequestFor<Path>): Promise<ResponseFor<Path>> {
    let response: ResponseFor<Path> | undefined;
    const attempt = async (): Promise<true | string> => {
      try {
        response = await this.call(path, request);
        return true;
      } catch (error) {
        if ((error as grpc.ServiceError).code !== grpc.status.UNAVAILABLE) throw error;
        return String(error);
      }
    };
    await until(`a response to ${path}`, attempt, E2E_TIMEOUT_MS);
    return response as ResponseFor<Path>;
  }

  /** Opens a stream with the given watches. */
  watch(...requests: readonly MessageInit<WatchCreateRequest>[]): OpenWatch {
    const { encode, decode } = codecFor(RPC.watch);
    const stream = this.client.makeBidiStreamRequest(RPC.watch, encode, decode, this.#metadata);
    const responses: WatchResponse[] = [];
    stream.on('data', (response: WatchResponse) => responses.push(response));
    for (const createRequest of requests) stream.write({ createRequest });
    const watch: OpenWatch = {
      responses,
      ended: new Promise((resolve) =>
        stream.on('error', ({ code, details }: grpc.ServiceError) => resolve(`${code} ${details}`)),
      ),
      requestProgress: () => void stream.write({ progressRequest: {} }),
      cancel: () => stream.cancel(),
    };
    this.#watches.push(watch);
    return watch;
  }

  [Symbol.dispose](): void {
    for (const watch of this.#watches) watch.cancel();
    this.client.close();
  }
}
