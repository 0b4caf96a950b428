/**
 * Makes the management port's calls share the time budget for clients. A request waits before its handler runs, and a
 * response before it is encoded. Health checks have their own queue, and an attached application never waits.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2';
import type { PeerCertificate } from 'node:tls';
import { ServerInterceptingCall, type ServerInterceptingCallInterface, type ServerInterceptor } from '@grpc/grpc-js';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { CLUSTER_ID_KEY } from '../../api/management/grpc-options.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { exemptFromThrottle, markProbing } from '../../io/pacing/read-throttle.ts';
import { noteInput } from '../../io/pacing/time-budget.ts';
import type { PresentedCertificate } from '../../io/tls/node-certificates.ts';
import { RetainedCertificate } from '../../io/tls/retained-certificate.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { CallCounts } from './call-counts.ts';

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

type Call = ServerInterceptingCallInterface;
type Method = Parameters<ServerInterceptor>[0];

interface Connection {
  /** It is undefined with a version of grpc-js whose calls have no `stream` field. */
  readonly session: Http2Session | undefined;
  /** grpc-js would parse the client's certificate again for every call, although it cannot change. */
  readonly authContext: ReturnType<Call['getAuthContext']>;
  readonly peer: string;
  isProbing: boolean;
}

interface Queues {
  readonly requests: JobQueues;
  readonly responses: JobQueues;
}

type Pacing = Pick<Call, 'start' | 'sendMessage'>;

/** A responder would send the headers ahead of a waiting message, and cannot supply the peer. */
class PacedCall extends ServerInterceptingCall {
  readonly #connection: Connection;
  readonly #pacing: Pacing;

  constructor(call: Call, connection: Connection, pacing: Pacing) {
    super(call);
    this.#connection = connection;
    this.#pacing = pacing;
  }

  override start(listener: Parameters<Call['start']>[0]): void {
    this.#pacing.start(listener);
  }

  override sendMessage(message: unknown, onSent: () => void): void {
    this.#pacing.sendMessage(message, onSent);
  }

  override getAuthContext(): Connection['authContext'] {
    return this.#connection.authContext;
  }

  override getPeer(): string {
    return this.#connection.peer;
  }
}

export class PacedCalls {
  readonly #counts: CallCounts;
  readonly #reportFailure: ReportFailure;
  readonly #connections: WeakMap<object, Connection> = new WeakMap();
  readonly #calls: Queues = { requests: new JobQueues(), responses: new JobQueues() };
  readonly #probes: Queues = { requests: new JobQueues(), responses: new JobQueues() };
  /** A stream has only one waiting response at a time, and those do not count toward the backlog. */
  readonly #streamed: JobQueues = new JobQueues();

  constructor(counts: CallCounts, reportFailure: ReportFailure) {
    this.#counts = counts;
    this.#reportFailure = reportFailure;
  }

  /** It must receive the call that owns the HTTP/2 stream. */
  readonly interceptor: ServerInterceptor = (method, call) => {
    const connection = this.#connectionOf(call);
    noteInput();
    const isOwn = method.path === OWN_PATH;
    const pacing = isOwn ? exemptOnceAttached(call, connection) : this.#pace(call, connection, method);
    return new PacedCall(call, connection, pacing);
  };

  #connectionOf(call: Call): Connection {
    const session = (call as { readonly stream?: ServerHttp2Stream }).stream?.session;
    let connection = this.#connections.get(session ?? call);
    if (connection === undefined) {
      connection = { session, authContext: retainedAuthContext(call), peer: call.getPeer(), isProbing: false };
      this.#connections.set(session ?? call, connection);
      session?.on('ping', noteInput).on('goaway', noteInput);
    }
    return connection;
  }

  #pace(call: Call, connection: Connection, { path, requestStream, responseStream }: Method): Pacing {
    let queues = this.#calls;
    const run = (queue: JobQueues, job: () => void): void =>
      queue.run(connection, () => {
        try {
          job();
        } catch (error) {
          this.#reportFailure(error, path.slice(1));
          call.sendStatus(INTERNAL_ERROR);
        }
      });
    let isOver = false;
    const receive = (deliver: () => void): void => {
      noteInput();
      if (!requestStream && isFull(queues, connection)) {
        this.#counts.add(path.slice(1), 'RESOURCE_EXHAUSTED');
        return call.sendStatus(statusResponse(BUSY));
      }
      run(queues.requests, () => {
        if (!isOver) deliver();
        else if (!requestStream) this.#counts.add(path.slice(1), 'CANCELLED');
      });
    };
    const sendMessage: Call['sendMessage'] = (message: unknown, onSent) =>
      run(responseStream ? this.#streamed : queues.responses, () => call.sendMessage(message, onSent));
    const start: Call['start'] = (listener) =>
      call.start({
        onReceiveMetadata: (metadata) => {
          // With this header, the check is a new client's request for the cluster's ID.
          const isProbe = path === PROBE_PATH && metadata.get(CLUSTER_ID_KEY).length === 0;
          if (isProbe || connection.isProbing) markProbing(connection.session?.socket, isProbe);
          connection.isProbing = isProbe;
          if (isProbe) queues = this.#probes;
          listener.onReceiveMetadata(metadata);
        },
        // If a method has a single request, grpc-js calls its handler when the client has finished sending.
        onReceiveMessage: (message: unknown) =>
          requestStream ? receive(() => listener.onReceiveMessage(message)) : listener.onReceiveMessage(message),
        onReceiveHalfClose: () => receive(() => listener.onReceiveHalfClose()),
        onCancel: () => {
          isOver = true;
          noteInput();
          listener.onCancel();
        },
      });
    return { start, sendMessage };
  }
}

function retainedAuthContext(call: Call): Connection['authContext'] {
  const context = call.getAuthContext();
  if (context.sslPeerCertificate === undefined) return context;
  // The handlers use only the fields of a `PresentedCertificate`.
  const certificate: PresentedCertificate = new RetainedCertificate(context.sslPeerCertificate);
  return { ...context, sslPeerCertificate: certificate as PeerCertificate };
}

function isFull({ requests, responses }: Queues, connection: Connection): boolean {
  if (requests.size + responses.size < BACKLOG_MAX) return false;
  return requests.isWaiting(connection) || responses.isWaiting(connection);
}

/** The node responds only to an application that it has authorized and attached. */
function exemptOnceAttached(call: Call, { session }: Connection): Pacing {
  let isAttached = false;
  return {
    start: (listener) => call.start(listener),
    sendMessage: (message: unknown, onSent) => {
      if (!isAttached) exemptFromThrottle(session?.socket);
      isAttached = true;
      call.sendMessage(message, onSent);
    },
  };
}
