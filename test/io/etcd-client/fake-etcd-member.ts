/** A fake etcd member that responds as a test dictates, including in ways that a real member cannot be made to here. */
import {
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type ServiceDefinition,
  type status,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import type { RangeRequest, RangeResponse, WatchRequest, WatchResponse } from '../../../src/gen/etcd-messages.ts';
import type { MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { ROOT } from '../../tools/source-tree.ts';

interface WatchStream {
  on(event: 'data', listener: (request: WatchRequest) => void): void;
  write(response: MessageInit<WatchResponse>): void;
}

export class FakeEtcdMember implements AsyncDisposable {
  url = '';
  /** The error that the member returns for every request, if any. */
  refusal: { readonly code: status; readonly details: string } | undefined;
  isSilent = false;
  /** The number of reads that it has received. */
  reads = 0;
  readonly clusterId: number;
  /** The start revisions of the watches that it has received. */
  readonly watchedFrom: number[] = [];
  readonly #streams: WatchStream[] = [];
  readonly #server: Server = new Server();

  private constructor(clusterId: number) {
    this.clusterId = clusterId;
  }

  static async start(clusterId: number): Promise<FakeEtcdMember> {
    const member = new FakeEtcdMember(clusterId);
    const loaded = loadSync(['etcd/rpc.proto', 'etcd/cluster.proto'], {
      longs: Number,
      enums: String,
      defaults: true,
      oneofs: true,
      includeDirs: [`${ROOT}/proto`],
    });
    member.#server.addService(loaded['etcdserverpb.KV'] as ServiceDefinition, {
      Range: (
        _call: ServerUnaryCall<RangeRequest, MessageInit<RangeResponse>>,
        answer: sendUnaryData<MessageInit<RangeResponse>>,
      ) => member.#onRange(answer),
      Txn: () => undefined,
    });
    member.#server.addService(loaded['etcdserverpb.Cluster'] as ServiceDefinition, {
      MemberList: (call: ServerUnaryCall<object, object>, answer: sendUnaryData<object>) =>
        member.#onMemberList(call, answer),
    });
    member.#server.addService(loaded['etcdserverpb.Watch'] as ServiceDefinition, {
      Watch: (stream: WatchStream) => member.#onWatch(stream),
    });
    const port = await new Promise<number>((resolve, reject) => {
      member.#server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      );
    });
    member.url = `http://127.0.0.1:${port}`;
    return member;
  }

  /** Notifies all watchers that `key` was written at `revision`. */
  notifyWatchers(key: string, revision: number): void {
    const kv = { key: Buffer.from(key), value: Buffer.from('v'), createRevision: revision, modRevision: revision };
    for (const stream of this.#streams) stream.write({ events: [{ type: 'PUT', kv }] });
  }

  /** A new connection waits for this response, which a silent member sends when it resumes. */
  #onMemberList(call: ServerUnaryCall<object, object>, answer: sendUnaryData<object>): void {
    if (!this.isSilent) answer(null, { header: { clusterId: String(this.clusterId) } });
    else if (!call.cancelled) setTimeout(() => this.#onMemberList(call, answer), 20).unref();
  }

  #onRange(answer: sendUnaryData<MessageInit<RangeResponse>>): void {
    this.reads += 1;
    if (this.isSilent) return;
    if (this.refusal !== undefined) answer(this.refusal);
    else answer(null, { header: { clusterId: String(this.clusterId), revision: 5 }, kvs: [], more: false });
  }

  #onWatch(stream: WatchStream): void {
    this.#streams.push(stream);
    stream.on('data', ({ createRequest }) => {
      this.watchedFrom.push(createRequest?.startRevision ?? 0);
      if (!this.isSilent) stream.write({ created: true });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.forceShutdown();
  }
}
