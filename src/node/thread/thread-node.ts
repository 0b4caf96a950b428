/**
 * Runs a node in a worker thread. It starts and stops the thread, and dispatches the thread's messages.
 * `node-worker.ts` is the other end.
 */
import { MessageChannel, type Worker } from 'node:worker_threads';
import { InvalidArgumentError } from '../../base/arguments.ts';
import { unreachable } from '../../base/assert.ts';
import type { ReloadReport } from '../../model/node/reload-report.ts';
import { ConfigError, type NodeConfig } from '../../config/node-config.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { type NodeRunner, type NodeRunnerHooks, NodeThreadError, NotRunningError } from '../node-runner.ts';
import type { ShardId } from '../../model/ids.ts';
import type { ShardState } from '../../model/shards/shard-map.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { Logger } from '../../model/ports/logger.ts';
import * as handleErrors from '../../api/handle-errors.ts';
import * as kvErrors from '../../api/kv/kv-errors.ts';
import { toAcquireCall, toReleaseCall } from './hook-call-columns.ts';
import { connectUntilExit, EXIT_DELAY_MS, handOverAtExit } from './process-exit.ts';
import { ownershipMemory } from './shared-ownership.ts';
import { HookOverError } from '../../model/ports/shard-hooks.ts';
import { type ErrorClass, errorFrom } from './thread-failures.ts';
import {
  type FromThread,
  type SyncRequest,
  type ThreadMemory,
  type ToThread,
  threadWords,
  WORD_EXITED,
} from './thread-messages.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import { runtimeName } from '../../io/runtime.ts';
import { SystemClock } from '../../io/system-clock.ts';
import { ThreadClock } from './thread-clock.ts';
import { startWorker } from '../../io/start-worker.ts';
import { type WorkerSource, workerSource } from '../../io/worker-source.ts';
import { ThreadIdentity } from './thread-identity.ts';
import { ThreadNodeHandle } from './thread-node-handle.ts';
import { ThreadEventReader } from './thread-event-queue.ts';
import { SyncCalls } from './sync-calls.ts';
import type { NodeThreadData } from '../node-worker.ts';
import { EXIT_FAILED } from '../../model/node/exit-codes.ts';

/** The error classes that are preserved across threads. They are the ones that `index.ts` exports. */
const KNOWN_ERRORS: readonly ErrorClass[] = [
  ConfigError,
  NotRunningError,
  InvalidArgumentError,
  ...Object.values(handleErrors),
  ...Object.values(kvErrors),
];

/**
 * A thread that has not exited within this time, plus the time for a slow release, is terminated. Leaving takes at most
 * 13 s, and closing takes at most 8 s per component.
 */
const STOP_MS = 60_000;

export class ThreadNode implements NodeRunner {
  readonly #config: NodeConfig;
  readonly #hooks: NodeRunnerHooks;
  readonly #body: WorkerSource;
  readonly #memory: ThreadMemory = { ownership: ownershipMemory(), words: threadWords() };
  readonly #reader: ThreadEventReader = new ThreadEventReader(this.#memory.words, () => this.#post({ kind: 'more' }));
  readonly #hookCalls: Map<number, AbortController> = new Map();
  readonly #loggers: Map<string, Logger> = new Map();
  readonly #clock: SystemClock = new SystemClock();
  #openedAtMs = 0;
  #worker: Worker | undefined;
  #syncCalls: SyncCalls | undefined;
  #handle: ThreadNodeHandle | undefined;
  #dataDir: string | undefined;
  #identity: ThreadIdentity | undefined;
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #started: { readonly resolve: () => void; readonly reject: (error: Error) => void } | undefined;
  #hasEnded = false;
  /** Resolves when the thread has exited. */
  readonly #exited: PromiseWithResolvers<void> = Promise.withResolvers();

  /** `body` is the module that the thread runs. */
  constructor(config: NodeConfig, hooks: NodeRunnerHooks, body: WorkerSource = workerSource('node')) {
    this.#config = config;
    this.#hooks = hooks;
    this.#body = body;
  }

  get handle(): ThreadNodeHandle | undefined {
    return this.#handle;
  }

  get dataDir(): string | undefined {
    return this.#dataDir;
  }

  get material(): TlsMaterial | undefined {
    return this.#hasEnded ? undefined : this.#identity?.material;
  }

  get identity(): ThreadIdentity | undefined {
    return this.#identity;
  }

  start(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  heartbeat(): void {
    this.#post({ kind: 'heartbeat' });
  }

  async reload(config: NodeConfig, problems: readonly string[]): Promise<ReloadReport> {
    if (this.#handle === undefined) throw new NotRunningError('the node has not been started');
    return await this.#handle.reload(config, problems);
  }

  async #start(): Promise<void> {
    const settled = new Promise<void>((resolve, reject) => {
      this.#started = { resolve, reject };
    });
    this.#open();
    try {
      await settled;
    } catch (error) {
      await this.#exited.promise;
      throw error;
    }
  }

  #open(): void {
    this.#openedAtMs = this.#clock.monotonic();
    const requests = new MessageChannel();
    const memory = this.#memory;
    const data: NodeThreadData = {
      config: this.#config,
      hasLogger: this.#hooks.logger !== undefined,
      hasReleaseHook: this.#hooks.onRelease !== undefined && this.#hooks.isReleaseHookImplicit !== true,
      hasAcquireHook: this.#hooks.onAcquire !== undefined,
      servesBeforeAcquired: this.#hooks.servesBeforeAcquired === true,
      memory,
      requests: requests.port2,
      nodeOptions: process.env['NODE_OPTIONS'],
    };
    let worker: Worker;
    try {
      worker = startWorker(this.#body, { workerData: data, transferList: [requests.port2], name: 'funknode' });
    } catch (cause) {
      requests.port1.close();
      this.#exited.resolve();
      throw unclonable(this.#config) ?? threadError(this.#body, cause);
    }
    this.#worker = worker;
    this.#syncCalls = new SyncCalls(requests.port1, memory.words);
    worker.on('message', (notice: FromThread) => {
      this.#onNotice(notice);
      this.#reader.taken(notice);
    });
    worker.on('error', (cause) => this.#onCrash(threadError(this.#body, cause)));
    worker.on('exit', (code) => {
      this.#onCrash(threadError(this.#body, `it exited with code ${code}`));
      this.#syncCalls?.close();
      this.#exited.resolve();
    });
  }

  async #stop(): Promise<void> {
    // A failed start cleans up after itself.
    if (this.#worker === undefined) return;
    this.#post({ kind: 'stop' });
    const { releaseTimeoutMs = 0, replacementTimeout = 0 } = this.#config;
    const limit = setTimeout(() => void this.#worker?.terminate(), STOP_MS + releaseTimeoutMs + replacementTimeout);
    await this.#exited.promise;
    clearTimeout(limit);
  }

  #post(message: ToThread): void {
    this.#handle?.store.flush();
    if (!this.#hasEnded) this.#worker?.postMessage(message);
  }

  #onNotice(notice: FromThread): void {
    switch (notice.kind) {
      case 'running':
        this.#run(notice);
        return;
      case 'started':
        this.#started?.resolve();
        return;
      case 'identityChanged':
        this.#identity?.changed();
        return;
      case 'startFailed':
        this.#started?.reject(errorFrom(notice.failure, KNOWN_ERRORS));
        return;
      case 'moved':
        this.#hooks.onMoved?.(notice.to);
        return;
      case 'event':
        this.#hooks.onEvent(notice.event);
        this.#handle?.deliver(notice.seq, notice.event);
        return;
      case 'release':
        this.#release(notice);
        return;
      case 'workloadRequest':
        void this.#onWorkloadRequest(notice);
        return;
      case 'store':
        this.#handle?.store.receive(notice);
        return;
      case 'acquire':
        this.#callHook(notice.id, async (signal) => {
          await this.#hooks.onAcquire?.(toAcquireCall(notice.call, signal));
          return [];
        });
        return;
      case 'acquired':
        this.#hooks.ownerships?.onAcquired();
        return;
      case 'reloadRequested':
        void this.#onReloadRequested(notice.id);
        return;
      case 'hookOver':
        this.#hookCalls.get(notice.id)?.abort(new HookOverError(notice.reason));
        return;
      case 'log':
        this.#loggerOf(notice.components)?.log(notice.level, notice.event, notice.fields);
        return;
      case 'response':
        this.#handle?.settle(notice.id, { value: notice.value });
        return;
      case 'failed':
        this.#handle?.settle(notice.id, { error: errorFrom(notice.failure, KNOWN_ERRORS) });
        return;
      case 'ended':
        this.#hasEnded = true;
        this.#handle?.end(notice.last);
        this.#endHooks();
        // The node has closed everything. Terminate the thread, so that handles which a library left open do not keep
        // the application's process alive.
        void this.#worker?.terminate();
        return;
      default:
        unreachable(notice);
    }
  }

  #run(notice: Extract<FromThread, { kind: 'running' }>): void {
    const sample = { beforeMs: this.#openedAtMs, nodeMs: notice.nowMs, afterMs: this.#clock.monotonic() };
    const readNodeClock = (): number | undefined => {
      const response = this.#hasEnded ? undefined : this.#syncCalls?.call({ kind: 'clock' });
      return response?.kind === 'clock' ? response.nowMs : undefined;
    };
    const link = {
      memory: this.#memory,
      clock: new ThreadClock(this.#clock, readNodeClock, sample, runtimeName()),
      post: (message: ToThread): void => this.#post(message),
      read: (syncRequest: SyncRequest) => (this.#hasEnded ? undefined : this.#syncCalls?.call(syncRequest)),
    };
    this.#handle = new ThreadNodeHandle(link, notice, this.#hooks.ownerships);
    this.#dataDir = notice.dataDir;
    void this.#exited.promise.then(handOverAtExit(() => this.#handOver()));
    const read: typeof link.read = (syncRequest) => (this.#hasEnded ? undefined : link.read(syncRequest));
    this.#identity = notice.identity && new ThreadIdentity(notice.identity, this.#memory.words, read);
  }

  #handOver(): (deadlineMs: number) => void {
    const response = this.#hasEnded ? undefined : this.#syncCalls?.call({ kind: 'exitWitnesses' }, EXIT_DELAY_MS);
    const endpoints = response?.kind === 'exitWitnesses' ? response.endpoints : [];
    this.#post({ kind: 'exit', connections: endpoints.flatMap((to) => connectUntilExit(to) ?? []) });
    const words = new Int32Array(this.#memory.words);
    return (deadlineMs) => {
      if (!this.#hasEnded) Atomics.wait(words, WORD_EXITED, 0, deadlineMs - performance.now());
    };
  }

  /**
   * Calls a hook. The call goes through the application's thread even if no hook is defined, because by the time it
   * runs, any work that the application started after calling `owns` in the same event loop turn has finished. Shards
   * are therefore released only after the application's turn or its hook has completed, just as with a single thread.
   */
  #callHook(id: number, call: (signal: AbortSignal) => Promise<readonly ShardState[] | undefined>): void {
    const controller = new AbortController();
    this.#hookCalls.set(id, controller);
    const end = (failure: string | undefined, states: readonly ShardState[] = []): void => {
      this.#hookCalls.delete(id);
      this.#post({ kind: 'hookEnded', id, failure, states });
    };
    call(controller.signal).then(
      (states) => end(undefined, states),
      (error: unknown) => end(errorMessage(error)),
    );
  }

  #release({ id, call }: Extract<FromThread, { kind: 'release' }>): void {
    const releaseExcept = (held: readonly ShardId[]): void => this.#post({ kind: 'releaseExcept', id, held });
    this.#callHook(
      id,
      async (signal) => await this.#hooks.onRelease?.({ ...toReleaseCall(call, signal), releaseExcept }),
    );
  }

  async #onWorkloadRequest({ id, request }: Extract<FromThread, { kind: 'workloadRequest' }>): Promise<void> {
    try {
      const workload = await this.#hooks.manageWorkload?.(request, new AbortController().signal);
      this.#post({ kind: 'hookEnded', id, failure: undefined, states: [], ...(workload && { workload }) });
    } catch (error) {
      this.#post({ kind: 'hookEnded', id, failure: errorMessage(error), states: [] });
    }
  }

  async #onReloadRequested(id: number): Promise<void> {
    try {
      const report = await this.#hooks.onReloadRequested?.();
      this.#post({ kind: 'hookEnded', id, failure: undefined, states: [], ...(report && { report }) });
    } catch (error) {
      this.#post({ kind: 'hookEnded', id, failure: errorMessage(error), states: [] });
    }
  }

  #loggerOf(components: readonly string[]): Logger | undefined {
    const [component, ...rest] = components.toReversed();
    if (component === undefined) return this.#hooks.logger;
    const key = components.join('/');
    const known = this.#loggers.get(key);
    if (known !== undefined) return known;
    const childLogger = this.#loggerOf(rest.toReversed())?.child(component);
    if (childLogger !== undefined) this.#loggers.set(key, childLogger);
    return childLogger;
  }

  /** Handles a thread that exited without sending its final `ended` message. */
  #onCrash(error: NodeThreadError): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#started?.reject(error);
    const from = this.#handle?.markCrashed() ?? 'Stopping';
    const events: NodeEvent[] = from === 'Stopping' ? [] : [{ kind: 'stateChanged', from, to: 'Stopping' }];
    events.push({ kind: 'stopped', reason: error.message, exitCode: EXIT_FAILED });
    for (const event of events) {
      this.#hooks.onEvent(event);
      this.#handle?.deliver(Number.MAX_SAFE_INTEGER, event);
    }
    this.#handle?.end(undefined);
    this.#endHooks();
  }

  #endHooks(): void {
    for (const controller of this.#hookCalls.values()) controller.abort(new HookOverError('stopped'));
  }
}

function threadError(source: WorkerSource, cause: unknown): NodeThreadError {
  const message = errorMessage(cause);
  const place = 'file' in source ? String(source.file) : 'bundled';
  return new NodeThreadError(`the node's thread (${place}) failed: ${message}`, { cause });
}

/** Returns an error that lists the settings that cannot be cloned to another thread, if there are any. */
function unclonable(config: NodeConfig): ConfigError | undefined {
  const names = Object.entries(config).flatMap(([name, value]) => {
    try {
      structuredClone(value);
      return [];
    } catch (error) {
      if (error instanceof DOMException) return [name];
      throw error;
    }
  });
  if (names.length === 0) return undefined;
  return new ConfigError(
    names.map(
      (name) => `${name}: only plain data can be passed to the node's thread; use thread 'caller' for other values`,
    ),
  );
}
