/**
 * Makes the management port's calls share the time budget for clients. A request waits before its handler runs, and a
 * response before it is encoded. Health checks have their own queue, and an attached application never waits.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2';
import type { PeerCertificate } from 'node:tls';
import type { Metadata, ServerInterceptor } from '@grpc/grpc-js';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { CLUSTER_ID_KEY } from '../../api/management/grpc-options.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { exemptFromThrottle, markProbing } from '../../io/pacing/read-throttle.ts';
import { noteInput } from '../../io/pacing/time-budget.ts';
import { RetainedCertificate } from '../../io/tls/retained-certificate.ts';
import { untimelinessOf } from '../../io/tls/secure-names.ts';
import type { PresentedCertificate } from '../../io/tls/tls-identity.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { CallCounts } from './call-counts.ts';
import { type NextCall, InterceptedCall } from './intercepted-call.ts';
import { peerText } from './peer-text.ts';

/** While this many requests and responses are waiting, a connection that already has one of them gets no more. */
const BACKLOG_MAX = 5_000;
const OWN_PATH = '/funk.v1.Ownership/Own';
const PROBE_PATH = '/grpc.health.v1.Health/Check';
/** It is created only once, because capturing a stack trace costs more than most calls. */
const BUSY: BusyError = new BusyError(
  `${BACKLOG_MAX} calls are waiting on this node, so this one was not started; retry later or use another node`,
);
// The captured stack would retain the node that has loaded this module, and its store, after that node has stopped.
BUSY.stack = BUSY.message;

type Method = Parameters<ServerInterceptor>[0];

interface Connection {
  /** It is undefined with a version of grpc-js whose calls have no `stream` field. */
  readonly session: Http2Session | undefined;
  /** grpc-js would parse the client's certificate again for every call, although it cannot change. */
  readonly authContext: ReturnType<NextCall['getAuthContext']>;
  /** The client's address, as `peerText` formats it. */
  readonly peer: string;
  isProbing: boolean;
}

interface Queues {
  readonly requests: JobQueues;
  readonly responses: JobQueues;
}

/** The state that all calls of a port share. */
interface Port {
  readonly counts: CallCounts;
  readonly reportFailure: ReportFailure;
  readonly calls: Queues;
  readonly probes: Queues;
  /** A stream has only one waiting response at a time, and those do not count toward the backlog. */
  readonly streamed: JobQueues;
}

/** A call that takes its peer from what was found out once for its connection. */
class ConnectedCall extends InterceptedCall {
  protected readonly connection: Connection;

  constructor(call: NextCall, connection: Connection) {
    super(call);
    this.connection = connection;
  }

  override getAuthContext(): Connection['authContext'] {
    return this.connection.authContext;
  }

  override getPeer(): string {
    return this.connection.peer;
  }
}

/** The call of an application, which never waits. The node responds only once it has authorized and attached it. */
class OwnershipCall extends ConnectedCall {
  #isAttached = false;

  override sendMessage(message: unknown, onSent: () => void): void {
    if (!this.#isAttached) exemptFromThrottle(this.connection.session?.socket);
    this.#isAttached = true;
    super.sendMessage(message, onSent);
  }
}

class PacedCall extends ConnectedCall {
  readonly #port: Port;
  readonly #method: Method;
  #queues: Queues;

  constructor(call: NextCall, connection: Connection, port: Port, method: Method) {
    super(call, connection);
    this.#port = port;
    this.#method = method;
    this.#queues = port.calls;
  }

  override onReceiveMetadata(metadata: Metadata): void {
    const { connection } = this;
    // With this header, the check is a new client's request for the cluster's ID.
    const isProbe = this.#method.path === PROBE_PATH && metadata.get(CLUSTER_ID_KEY).length === 0;
    if (isProbe || connection.isProbing) markProbing(connection.session?.socket, isProbe);
    connection.isProbing = isProbe;
    if (isProbe) this.#queues = this.#port.probes;
    super.onReceiveMetadata(metadata);
  }

  override onReceiveMessage(message: unknown): void {
    // If a method has a single request, grpc-js calls its handler when the client has finished sending.
    if (this.#method.requestStream) this.#receive(() => super.onReceiveMessage(message));
    else super.onReceiveMessage(message);
  }

  override onReceiveHalfClose(): void {
    this.#receive(() => super.onReceiveHalfClose());
  }

  override onCancel(): void {
    noteInput();
    super.onCancel();
  }

  override sendMessage(message: unknown, onSent: () => void): void {
    const queue = this.#method.responseStream ? this.#port.streamed : this.#queues.responses;
    this.#run(queue, () => super.sendMessage(message, onSent));
  }

  #receive(deliver: () => void): void {
    const { path, requestStream } = this.#method;
    noteInput();
    if (!requestStream && isFull(this.#queues, this.connection)) {
      this.#port.counts.add(path.slice(1), 'RESOURCE_EXHAUSTED');
      return this.sendStatus(statusResponse(BUSY));
    }
    this.#run(this.#queues.requests, () => {
      if (!this.isOver) deliver();
      else if (!requestStream) this.#port.counts.add(path.slice(1), 'CANCELLED');
    });
  }

  #run(queue: JobQueues, job: () => void): void {
    queue.run(this.connection, () => {
      try {
        job();
      } catch (error) {
        this.#port.reportFailure(error, this.#method.path.slice(1));
        this.sendStatus(INTERNAL_ERROR);
      }
    });
  }
}

export class PacedCalls {
  readonly #port: Port;
  readonly #connections: WeakMap<object, Connection> = new WeakMap();

  constructor(counts: CallCounts, reportFailure: ReportFailure) {
    const queues = (): Queues => ({ requests: new JobQueues(), responses: new JobQueues() });
    this.#port = { counts, reportFailure, calls: queues(), probes: queues(), streamed: new JobQueues() };
  }

  /** It must receive the call that owns the HTTP/2 stream. */
  readonly interceptor: ServerInterceptor = (method, call) => {
    const connection = this.#connectionOf(call);
    noteInput();
    if (method.path === OWN_PATH) return new OwnershipCall(call, connection).asResult();
    return new PacedCall(call, connection, this.#port, method).asResult();
  };

  #connectionOf(call: NextCall): Connection {
    const session = (call as { readonly stream?: ServerHttp2Stream }).stream?.session;
    let connection = this.#connections.get(session ?? call);
    if (connection === undefined) {
      const peer = peerText(call.getPeer());
      connection = { session, authContext: retainedAuthContext(call, session), peer, isProbing: false };
      this.#connections.set(session ?? call, connection);
      session?.on('ping', noteInput).on('goaway', noteInput);
    }
    return connection;
  }
}

function retainedAuthContext(call: NextCall, session: Http2Session | undefined): Connection['authContext'] {
  const context = call.getAuthContext();
  if (context.sslPeerCertificate === undefined) return { ...context, ...untimelinessOf(session?.socket) };
  // The handlers use only the fields of a `PresentedCertificate`.
  const certificate: PresentedCertificate = new RetainedCertificate(context.sslPeerCertificate);
  return { ...context, sslPeerCertificate: certificate as PeerCertificate };
}

function isFull({ requests, responses }: Queues, connection: Connection): boolean {
  if (requests.size + responses.size < BACKLOG_MAX) return false;
  return requests.isWaiting(connection) || responses.isWaiting(connection);
}
