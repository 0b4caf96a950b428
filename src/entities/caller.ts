/** Starts calls: it gives each an ID and a deadline, and links it to the method that makes it, if there is one. */
import { randomBytes } from 'node:crypto';
import { onAbort } from '../api/abortable.ts';
import { RequestTrace } from '../routing/shared/request-trace.ts';
import { InFlightMap } from '../base/in-flight-map.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import type { Timer } from '../model/ports/timers.ts';
import { EntityError } from './errors.ts';
import { CallLane, type LaneContext } from './calls/lane.ts';
import { CHAIN_LENGTH_MAX } from './hosting/mailbox.ts';
import { type CallId, OVERRUN_MS, type Reply, type Request } from './calls/messages.ts';
import type { MethodRun } from './hosting/method-run.ts';
import { OutgoingCall } from './calls/outgoing-call.ts';
import type { Pacer } from './pacer.ts';
import type { CallOptions } from './public-types.ts';
import { CLOCK_SKEW_MS } from './store/receipts.ts';
import { BUDGET_USED_UP, CallBudget, callBytes } from './call-budget.ts';

type Target = Pick<Request, 'kind' | 'entity' | 'method' | 'payload'>;

interface Nested {
  readonly run: MethodRun;
  readonly id: CallId | undefined;
}

const TIMEOUT_MS = 10_000;
const PROBE_TIMEOUT_MS = 1_000;
const RESIZE_CHECK_MS = 100;
const PENDING_MAX = 100_000;
/** With this deadline, the receipts of an alarm's nested calls last for two minutes even on a clock that is ahead. */
const ALARM_DEADLINE_MS = CLOCK_SKEW_MS - OVERRUN_MS;
const NO_CHAIN: readonly string[] = [];

interface CallerContext extends LaneContext {
  readonly pacer: Pacer;
}

export class Caller {
  /** Identifies this caller in receipts. */
  readonly id: string = randomBytes(9).toString('base64url');
  readonly #runtime: CallerContext;
  /** The calls whose IDs are in use, by their number. */
  readonly #pending: InFlightMap<number, OutgoingCall> = new InFlightMap();
  readonly #budget: CallBudget = new CallBudget();
  readonly #freeSlots: string[] = [];
  readonly #lanes: InFlightMap<string, CallLane> = new InFlightMap();
  #laneNumber = 0;
  #slots = 0;
  #nextSeq = 0;
  #floor = 0;
  #resizeCheck: Timer | undefined;
  #closed: Error | undefined;
  /** The rejected calls of a burst share it, because their stack traces would take as much memory as the calls. */
  #overload: Error | undefined;

  constructor(runtime: CallerContext) {
    this.#runtime = runtime;
  }

  /** Resolves with the encoded result. `run` is the method that makes the call. */
  call(target: Target, options: CallOptions, run?: MethodRun): Promise<string> {
    if (run?.isAbandoned === true) throw new EntityError('FUNK_TIMED_OUT', 'the calling method has been abandoned');
    if (run === undefined) return this.#start(target, options, NO_CHAIN).then(({ payload }) => payload);
    const chain = [...run.job.request.chain, run.id];
    if (chain.length > CHAIN_LENGTH_MAX)
      throw new EntityError('FUNK_TOO_LARGE', `calls between entities are nested over ${CHAIN_LENGTH_MAX} levels deep`);
    const id = run.nestedId(target.entity, target.method, target.payload);
    const send = async (): Promise<Reply> => {
      // The arguments may depend on changes that earlier calls have not saved yet.
      await run.gate.saved();
      return await this.#start(target, options, chain, { run, id });
    };
    return run.track(id, send, (runs, visited) => this.#probe(target.entity, runs, visited));
  }

  /** Sends waiting calls, and resends those whose entity has moved. */
  advanceAll(): void {
    for (const lane of [...this.#lanes.values()]) lane.advance();
    this.#watchResize();
  }

  /**
   * At the end of a resize, no shard is served until all are released. A request that holds one shard and calls an
   * entity of another would stop the whole service until its call timed out, so that call fails early.
   */
  #watchResize(): void {
    const { placement, timers, nodeHost } = this.#runtime;
    if (!placement.isEndingResize || this.#closed !== undefined) return;
    this.#resizeCheck ??= timers.after(RESIZE_CHECK_MS, () => {
      this.#resizeCheck = undefined;
      if (placement.isEndingResize && nodeHost.ownerships()?.isReleaseHeld() === true)
        for (const call of [...this.#pending.values()]) call.onResizeBlocked();
      this.#watchResize();
    });
  }

  nextLaneNumber(): number {
    return ++this.#laneNumber;
  }

  /** Throws if this node cannot make calls. */
  checkOpen(): void {
    const error = this.#closed ?? this.#runtime.admission.refusal;
    if (error !== undefined) throw error;
  }

  refuseAll(error: Error): void {
    for (const call of [...this.#pending.values()]) call.refuse(error);
  }

  /** Fails the unfinished calls, and rejects later ones with `error`. */
  close(error: Error): void {
    this.#closed ??= error;
    for (const call of [...this.#pending.values()]) call.stop(`ended because ${error.message}`);
  }

  async #probe(entity: string, chain: readonly string[], visited: readonly string[]): Promise<readonly string[]> {
    const target = { kind: 'probe', entity, method: '', payload: JSON.stringify(visited) } as const;
    try {
      return JSON.parse((await this.#start(target, { timeoutMs: PROBE_TIMEOUT_MS }, chain)).payload) as string[];
    } catch {
      return []; // The mailbox probes again if its calls are still waiting.
    }
  }

  #start(target: Target, options: CallOptions, chain: readonly string[], nested?: Nested): Promise<Reply> {
    const { signal } = options;
    const run = nested?.run;
    const inherited = nested?.id;
    const { timers, wall, counts, pacer } = this.#runtime;
    // The owner adds to the timeout, and the sum must still fit in a timer.
    const timeoutMs = Math.min(options.timeoutMs ?? TIMEOUT_MS, TIMER_MS_MAX / 2);
    signal?.throwIfAborted();
    this.checkOpen();
    if (this.#pending.size >= PENDING_MAX) throw new EntityError('FUNK_BUSY', `${PENDING_MAX} calls are unfinished`);
    const { kind, entity, method, payload } = target;
    if (kind === 'call' && this.#budget.isUsedUp) {
      this.#overload ??= new EntityError('FUNK_BUSY', `this process's ${BUDGET_USED_UP}`);
      throw this.#overload;
    }
    const bytes = callBytes(payload);
    const number = this.#nextSeq++;
    const { caller, slot, seq, floor, root } = inherited ?? this.#takeId(number);
    const until = Math.min(timers.now() + timeoutMs, run?.job.nestedUntil ?? Number.POSITIVE_INFINITY);
    // The receipts of nested calls must last as long as their method can be retried.
    const deadline =
      run === undefined
        ? Math.ceil(wall() + (kind === 'alarm' ? ALARM_DEADLINE_MS : timeoutMs))
        : run.job.request.deadline + OVERRUN_MS;
    // A method has its own lanes, because a shard that is being released accepts its calls but not those of others.
    const laneKey = kind !== 'call' && kind !== 'delete' ? String(number) : run ? `${run.id} ${entity}` : entity;
    const lane = this.#lanes.get(laneKey) ?? new CallLane(this.#runtime, entity);
    this.#lanes.set(laneKey, lane);
    // The calls of `onActivate` have their own IDs, and are not part of the call that has triggered it.
    const parent = inherited && run?.job;
    parent?.onNestedIdTaken();
    return new Promise((resolve, reject) => {
      const call = new OutgoingCall(this.#runtime, {
        request: { kind, entity, method, payload, caller, slot, seq, floor, root, deadline, chain },
        until,
        lane,
        run,
        parent,
        trace: kind === 'call' ? this.#trace(target, chain) : undefined,
        onOutcome: (outcome) => {
          stopListening();
          if (kind === 'call') counts['payload' in outcome ? 'calls' : 'failedCalls'] += 1;
          const settle = (): void => ('payload' in outcome ? resolve(outcome) : reject(outcome.error));
          if (!lane.isLocal) return settle();
          // The call stays in memory until the pacer lets it pass, even if it was refused at once.
          this.#budget.take(bytes);
          pacer.pass(() => {
            this.#budget.release(bytes);
            settle();
          });
        },
        onEnd: () => {
          lane.remove(call);
          if (lane.size === 0) this.#lanes.delete(laneKey);
        },
        onIdFree: () => {
          this.#pending.delete(number);
          this.#budget.release(bytes);
          while (this.#floor < this.#nextSeq && !this.#pending.has(this.#floor)) this.#floor += 1;
          if (inherited === undefined) this.#freeSlots.push(slot);
          parent?.onNestedIdFree();
        },
      });
      this.#pending.set(number, call);
      this.#budget.take(bytes);
      const stopListening = onAbort(signal, () => call.abort(signal?.reason));
      lane.add(call);
    });
  }

  #takeId(seq: number): CallId {
    const slot = this.#freeSlots.pop() ?? (this.#slots++).toString(36);
    return { caller: this.id, slot, seq, floor: this.#floor, root: slot };
  }

  #trace({ entity, method }: Target, chain: readonly string[]): RequestTrace | undefined {
    return RequestTrace.of(
      () => {
        const type = entity.slice(0, entity.indexOf('/'));
        const attributes = { 'rpc.system': 'funknode', 'rpc.service': type, 'rpc.method': method };
        return { name: `${type}/${method}`, service: this.#runtime.settings.name, hops: chain.length, attributes };
      },
      () => undefined,
    );
  }
}
