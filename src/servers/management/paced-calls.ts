/**
 * Makes the management port's calls share the time budget for clients. A request waits before its handler runs, and a
 * response before it is encoded. Health checks have their own queue, and an attached application never waits.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2';
import type { ServerInterceptingCall, ServerInterceptingCallInterface, ServerInterceptor } from '@grpc/grpc-js';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { exemptFromThrottle, markProbing } from '../../io/pacing/read-throttle.ts';
import { noteInput } from '../../io/pacing/time-budget.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';
import type { CallCounts } from './call-counts.ts';

/** While this many requests and responses are waiting, a connection that already has one of them gets no more. */
const BACKLOG_MAX = 5_000;
const OWN_PATH = '/funk.v1.Ownership/Own';
const PROBE_PATH = '/grpc.health.v1.Health/Check';
/** It is created only once, because capturing a stack trace costs more than most calls. */
const BUSY: BusyError = new BusyError(
  `${BACKLOG_MAX} calls are waiting on this node, so this one was not started; retry later or use another node`,
);

type Call = ServerInterceptingCallInterface;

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

export class PacedCalls {
  readonly #counts: CallCounts;
  readonly #reportFailure: ReportFailure;
  readonly #connections: WeakMap<object, Connection> = new WeakMap();
  readonly #calls: Queues = { requests: new JobQueues(), responses: new JobQueues() };
  readonly #probes: Queues = { requests: new JobQueues(), responses: new JobQueues() };

  constructor(counts: CallCounts, reportFailure: ReportFailure) {
    this.#counts = counts;
    this.#reportFailure = reportFailure;
  }

  /** It must receive the call that owns the HTTP/2 stream, which it modifies because a wrapper costs more. */
  readonly interceptor: ServerInterceptor = ({ path, requestStream }, call) => {
    const connection = this.#connectionOf(call);
    const isProbe = path === PROBE_PATH;
    if (isProbe || connection.isProbing) markProbing(connection.session?.socket, isProbe);
    connection.isProbing = isProbe;
    noteInput();
    call.getAuthContext = () => connection.authContext;
    call.getPeer = () => connection.peer;
    if (path === OWN_PATH) exemptOnceAttached(call, connection);
    else this.#pace(call, connection, { path, requestStream });
    // The cast only satisfies the return type.
    return call as ServerInterceptingCall;
  };

  #connectionOf(call: Call): Connection {
    const session = (call as { readonly stream?: ServerHttp2Stream }).stream?.session;
    let connection = this.#connections.get(session ?? call);
    if (connection === undefined) {
      connection = { session, authContext: call.getAuthContext(), peer: call.getPeer(), isProbing: false };
      this.#connections.set(session ?? call, connection);
      session?.on('ping', noteInput).on('goaway', noteInput);
    }
    return connection;
  }

  #pace(call: Call, connection: Connection, { path, requestStream }: { path: string; requestStream: boolean }): void {
    const { requests, responses } = connection.isProbing ? this.#probes : this.#calls;
    const isFull = requests.size + responses.size >= BACKLOG_MAX;
    if (isFull && (requests.isWaiting(connection) || responses.isWaiting(connection))) {
      this.#counts.add(path.slice(1), 'RESOURCE_EXHAUSTED');
      call.start = () => call.sendStatus(statusResponse(BUSY));
      return;
    }
    const run = (queues: JobQueues, job: () => void): void =>
      queues.run(connection, () => {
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
      run(requests, () => {
        if (!isOver) deliver();
        else if (!requestStream) this.#counts.add(path.slice(1), 'CANCELLED');
      });
    };
    const { start, sendMessage } = call;
    call.sendMessage = (message: unknown, onSent) => run(responses, () => sendMessage.call(call, message, onSent));
    call.start = (listener) =>
      start.call(call, {
        onReceiveMetadata: (metadata) => listener.onReceiveMetadata(metadata),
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
  }
}

/** The node responds only to an application that it has authorized and attached. */
function exemptOnceAttached(call: Call, { session }: Connection): void {
  const { sendMessage } = call;
  call.sendMessage = (message: unknown, onSent) => {
    exemptFromThrottle(session?.socket);
    call.sendMessage = sendMessage;
    call.sendMessage(message, onSent);
  };
}
