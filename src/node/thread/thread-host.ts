/**
 * The node's end of the channel between its thread and the application. It passes requests to the node, and sends back
 * responses, events and log lines.
 */
import type { WorkloadRequest, WorkloadResponse } from '../../api/manage-workload.ts';
import type { HostInterface } from '../../config/host-interface.ts';
import type { MessagePort } from 'node:worker_threads';
import { present } from '../../base/assert.ts';
import type { ReloadReport } from '../../model/node/reload-report.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { ShardState } from '../../model/shards/shard-map.ts';
import type { Logger, LogLevel } from '../../model/ports/logger.ts';
import type { AcquireCall, ReleaseCall } from '../../model/ports/shard-hooks.ts';
import type { NodeHandle, Placement } from '../../api/node-handle.ts';
import type { RequestInput } from '../../api/node-requests.ts';
import type { NodeRunner } from '../node-runner.ts';
import { hookEndOf } from '../library/shard-hooks.ts';
import { toAcquireColumns, toReleaseColumns } from './hook-call-columns.ts';
import { toThreadFailure } from './thread-failures.ts';
import {
  type FromThread,
  type IdentityState,
  type SyncRequest,
  type SyncResponse,
  type ThreadMemory,
  type ToThread,
  type ViewAndStats,
  WORD_EXITED,
  WORD_IDENTITY,
  WORD_PLACEMENT,
} from './thread-messages.ts';
import { ThreadEventQueue } from './thread-event-queue.ts';
import { roundTripTo } from '../../io/transport/exit-watch.ts';
import type { LocalNodeHandle } from '../local-node-handle.ts';
import { EXIT_DELAY_MS } from './process-exit.ts';
import { serveSyncCalls } from './sync-calls.ts';
import { ViewSender } from './thread-view.ts';
import { type HostedStore, StoreHost } from './store-host.ts';

export interface ThreadPorts {
  /** The port for asynchronous messages in both directions. */
  readonly main: MessagePort;
  /** The port for synchronous calls. See `sync-calls.ts`. */
  readonly requests: MessagePort;
  readonly memory: ThreadMemory;
}

type HookOutcome = Pick<Extract<ToThread, { kind: 'hookEnded' }>, 'states' | 'report' | 'workload'>;

interface HookCall {
  readonly releaseExcept: ReleaseCall['releaseExcept'];
  readonly resolve: (outcome: HookOutcome) => void;
  readonly reject: (error: Error) => void;
}

export class ThreadHost {
  readonly #ports: ThreadPorts;
  readonly #queue: ThreadEventQueue;
  readonly #views: ViewSender = new ViewSender();
  readonly #calls: Map<number, AbortController> = new Map();
  readonly #hookCalls: Map<number, HookCall> = new Map();
  #placement: Placement | undefined;
  #store: StoreHost | undefined;
  #lastHookCall = 0;
  #handle: LocalNodeHandle | undefined;
  #node: Pick<NodeRunner, 'identity' | 'reload' | 'heartbeat'> | undefined;

  constructor(ports: ThreadPorts, stop: () => void) {
    this.#ports = ports;
    this.#queue = new ThreadEventQueue(ports.memory.words, (notice) => ports.main.postMessage(notice));
    ports.main.on('message', (message: ToThread) => {
      if (message.kind === 'stop') stop();
      else this.#onMessage(message);
    });
  }

  /** Starts serving requests, once the node has been created. */
  run(
    handle: LocalNodeHandle,
    store: HostedStore,
    node: Pick<NodeRunner, 'dataDir' | 'identity' | 'reload' | 'heartbeat'>,
  ): void {
    this.#handle = handle;
    this.#node = node;
    this.#store = new StoreHost(store, (output) => this.#queue.send({ kind: 'store', ...output }));
    serveSyncCalls(this.#ports.requests, this.#ports.memory.words, (syncRequest) => this.#respond(handle, syncRequest));
    const { dataDir, identity } = node;
    const words = new Int32Array(this.#ports.memory.words);
    Atomics.store(words, WORD_IDENTITY, identity?.version ?? 0);
    identity?.onChange(() => {
      Atomics.store(words, WORD_IDENTITY, identity.version);
      this.#queue.withdraw(({ kind }) => kind === 'identityChanged');
      this.#queue.send({ kind: 'identityChanged' });
    });
    const readings = { ...this.#readings(handle), identity: this.#identityState() };
    this.#queue.send({ kind: 'running', ...readings, dataDir, nowMs: handle.now() });
  }

  /** Notifies the application's thread if the leader or the map has changed. Call it before a turn's effects. */
  publish(placement: Placement | undefined = this.#handle?.placement): void {
    if (placement?.leader === this.#placement?.leader && placement?.shardMap === this.#placement?.shardMap) return;
    this.#placement = placement;
    Atomics.add(new Int32Array(this.#ports.memory.words), WORD_PLACEMENT, 1);
  }

  #identityState(): IdentityState | undefined {
    const identity = this.#node?.identity;
    return identity && { material: identity.material, plain: identity.plain, version: identity.version };
  }

  started(outcome: { readonly failure: unknown } | undefined): void {
    if (outcome === undefined) this.#queue.send({ kind: 'started' });
    else this.#queue.send({ kind: 'startFailed', failure: toThreadFailure(outcome.failure) });
  }

  moved(to: HostInterface): void {
    this.#queue.send({ kind: 'moved', to });
  }

  acquired(): void {
    this.#queue.send({ kind: 'acquired' });
  }

  send(event: NodeEvent): void {
    this.#queue.sendEvent(event);
  }

  /** Calls the application's release hook, and settles with its outcome. */
  async release(call: ReleaseCall): Promise<readonly ShardState[]> {
    return (await this.#callHook((id) => ({ kind: 'release', id, call: toReleaseColumns(call) }), call)).states;
  }

  /** Calls the application's acquire hook, and settles with its outcome. */
  async acquire(call: AcquireCall): Promise<void> {
    await this.#callHook((id) => ({ kind: 'acquire', id, call: toAcquireColumns(call) }), call);
  }

  /** Requests that the application reread its settings and apply them to this node. */
  async reload(): Promise<ReloadReport> {
    const { report } = await this.#callHook((id) => ({ kind: 'reloadRequested', id }), new AbortController());
    return present(report, 'a reload must return a report');
  }

  async manageWorkload(request: WorkloadRequest, signal: AbortSignal): Promise<WorkloadResponse> {
    return (await this.#callHook((id) => ({ kind: 'workloadRequest', id, request }), { signal })).workload ?? {};
  }

  /**
   * Requests a hook call from the application's thread. If the call is canceled while its message is still queued, the
   * message is never sent, unless it is a release, which the next `onAcquire` relies on.
   */
  #callHook(
    createNotice: (id: number) => FromThread,
    { signal, releaseExcept }: Pick<ReleaseCall, 'signal' | 'releaseExcept'>,
  ): Promise<HookOutcome> {
    this.#lastHookCall += 1;
    const id = this.#lastHookCall;
    return new Promise((resolve, reject) => {
      const notice = createNotice(id);
      const onOver = (): void => {
        if (notice.kind === 'release' || this.#queue.withdraw((other) => other === notice).length === 0)
          this.#queue.send({ kind: 'hookOver', id, reason: hookEndOf(signal) });
        else this.#settleHook(id)?.resolve({ states: [] });
      };
      const settled = (): void => signal.removeEventListener('abort', onOver);
      this.#hookCalls.set(id, {
        releaseExcept,
        resolve: (outcome) => {
          settled();
          resolve(outcome);
        },
        reject: (error) => {
          settled();
          reject(error);
        },
      });
      this.#queue.send(notice);
      if (signal.aborted) onOver();
      else signal.addEventListener('abort', onOver, { once: true });
    });
  }

  #settleHook(id: number): HookCall | undefined {
    const call = this.#hookCalls.get(id);
    this.#hookCalls.delete(id);
    return call;
  }

  /** Returns a logger that forwards to the application's logger. */
  logger(components: readonly string[] = []): Logger {
    return {
      log: (level, event, fields) => this.#log(components, level, event, fields),
      child: (component) => this.logger([...components, component]),
    };
  }

  /** Sends the final message, after everything has been closed. */
  end(): void {
    const handle = this.#handle;
    this.#store?.flush();
    this.#queue.send({ kind: 'ended', last: handle === undefined ? undefined : this.#readings(handle) });
  }

  #readings(handle: NodeHandle): ViewAndStats {
    return { view: this.#views.respond(handle.view(), 0), stats: handle.stats() };
  }

  #log(components: readonly string[], level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void {
    const notice = (plain: typeof fields): FromThread => ({ kind: 'log', components, level, event, fields: plain });
    this.#queue.send(notice(plainFields(fields)));
  }

  #onMessage(message: Exclude<ToThread, { kind: 'stop' }>): void {
    switch (message.kind) {
      case 'request':
        this.#request(message);
        return;
      case 'reload':
        this.#reload(message);
        return;
      case 'abort':
        this.#calls.get(message.id)?.abort();
        return;
      case 'released':
        this.#handle?.released(message.version, message.states);
        return;
      case 'discovered':
        this.#handle?.discovered(message.found);
        return;
      case 'routed':
        this.#handle?.routed(message.report);
        return;
      case 'workload':
        this.#handle?.reportWorkload(message.report);
        return;
      case 'load':
        this.#handle?.reportLoad(message.loads);
        return;
      case 'hookEnded':
        if (message.failure === undefined) this.#settleHook(message.id)?.resolve(message);
        else this.#settleHook(message.id)?.reject(new Error(message.failure));
        return;
      case 'releaseExcept':
        this.#hookCalls.get(message.id)?.releaseExcept?.(message.held);
        return;
      case 'heartbeat':
        this.#node?.heartbeat();
        return;
      case 'store':
        this.#store?.receive(message);
        return;
      case 'exit':
        void this.#exit(message.connections);
        return;
      case 'more':
        this.#queue.flush();
    }
  }

  async #exit(connections: readonly string[]): Promise<void> {
    const words = new Int32Array(this.#ports.memory.words);
    // The kernel would drop a connection whose handshake is incomplete when the process ends.
    const roundTrips = this.#handle?.exitWitnesses().map((to) => roundTripTo(to, EXIT_DELAY_MS)) ?? [];
    await Promise.allSettled([this.#handle?.ask('exit', { connections }), ...roundTrips]);
    // The messages to the other nodes reach their sockets at the end of this iteration of the event loop.
    setImmediate(() => {
      Atomics.store(words, WORD_EXITED, 1);
      Atomics.notify(words, WORD_EXITED);
    });
  }

  #request({ id, name, input }: Extract<ToThread, { kind: 'request' }>): void {
    const handle = present(this.#handle, 'requests must not arrive before the node is running');
    const controller = new AbortController();
    this.#calls.set(id, controller);
    void handle
      .ask(name, input as RequestInput<typeof name>, { signal: controller.signal })
      .then(
        (value): FromThread => ({ kind: 'response', id, value }),
        (error: unknown): FromThread => ({ kind: 'failed', id, failure: toThreadFailure(error) }),
      )
      .then((notice) => {
        this.#calls.delete(id);
        // An aborted request has already been rejected in the application's thread.
        if (!controller.signal.aborted) this.#queue.send(notice);
      });
  }

  #reload({ id, config, problems }: Extract<ToThread, { kind: 'reload' }>): void {
    const node = present(this.#node, 'a reload request must not arrive before the node is running');
    node.reload(config, problems).then(
      (value) => this.#queue.send({ kind: 'response', id, value }),
      (error: unknown) => this.#queue.send({ kind: 'failed', id, failure: toThreadFailure(error) }),
    );
  }

  #respond(handle: NodeHandle, syncRequest: SyncRequest): SyncResponse {
    switch (syncRequest.kind) {
      case 'view': {
        const view = handle.view();
        // The leader also depends on the clock, so a view between two turns can differ from what both have published.
        this.publish({ leader: view.leader, shardMap: view.shardMap });
        return { kind: 'view', seq: this.#queue.seq, view: this.#views.respond(view, syncRequest.basis) };
      }
      case 'stats':
        return { kind: 'stats', stats: handle.stats() };
      case 'clock':
        return { kind: 'clock', nowMs: handle.now() };
      case 'exitWitnesses':
        return { kind: 'exitWitnesses', endpoints: this.#handle?.exitWitnesses() ?? [] };
      case 'identity':
        return { kind: 'identity', state: this.#identityState() };
      case 'identify': {
        const owner = this.#node?.identity?.identify(syncRequest.certificate);
        return { kind: 'identify', owner: owner ?? { identity: undefined } };
      }
      case 'confirmShardMap':
        return { kind: 'confirmShardMap', ...handle.confirmShardMap(syncRequest.node, syncRequest.version) };
    }
  }
}

/** Makes log fields safe to send to another thread. Values that cannot be cloned are converted to text. */
function plainFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      typeof value === 'object' ? clonable(value) : toLoggable(value),
    ]),
  );
}

function clonable(value: unknown): unknown {
  try {
    return structuredClone(value);
  } catch (error) {
    if (error instanceof DOMException) return String(value);
    throw error;
  }
}

function toLoggable(value: unknown): unknown {
  return typeof value === 'function' || typeof value === 'symbol' ? String(value) : value;
}
