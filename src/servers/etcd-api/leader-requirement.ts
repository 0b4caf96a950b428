/**
 * Fails calls that require a leader (`hasleader` in their metadata) while the node has none, so that their clients can
 * try another node.
 *
 * A funknode may notice a lost leader sooner than etcd, and accepts calls while it is still starting. It therefore
 * tolerates a short gap. Otherwise, a Go client that reconnects during an ordinary election would close its watches.
 */
import { METHODS, type Methods } from '../../gen/etcd-messages.ts';
import type { GrpcCall, GrpcMethod, GrpcMethods } from '../../io/grpc/grpc-call.ts';
import { type GrpcStatus, STATUS } from '../../io/grpc/status.ts';
import { OpenCalls } from './open-calls.ts';

/** How long the leader must be missing before unary calls are rejected. This is etcd's election timeout. */
const UNARY_GRACE_MS = 1_000;
/** How long the leader must be missing before streams are ended. As in etcd, this is three election timeouts. */
const STREAM_GRACE_MS = 3_000;
const NO_LEADER: GrpcStatus = { code: STATUS.unavailable, message: 'etcdserver: no leader' };

export class LeaderRequirement {
  readonly #hasLeader: () => boolean;
  readonly #streams: OpenCalls = new OpenCalls();
  #rejects: 'nothing' | 'unary' | 'all' = 'nothing';
  /** The timers that run from the loss of the leader. The list is empty while there is a leader. */
  #timers: NodeJS.Timeout[] = [];

  /**
   * A node that joins the Raft group briefly knows no leader, and no event follows when it finds the same one again.
   * `hasLeader` is therefore consulted before any call is rejected.
   */
  constructor(hasLeader: () => boolean) {
    this.#hasLeader = hasLeader;
  }

  /** Call this at the start, and whenever the leader may have changed. */
  update(hasLeader: boolean): void {
    if (hasLeader) {
      for (const timer of this.#timers.splice(0)) clearTimeout(timer);
      this.#rejects = 'nothing';
    } else if (this.#timers.length === 0) {
      const rejectUnary = (): void => {
        if (this.#isLeaderless()) this.#rejects = 'unary';
      };
      const rejectAll = (): void => {
        this.#rejects = 'all';
        if (this.#isLeaderless()) this.#streams.end(() => NO_LEADER);
      };
      this.#timers = [setTimeout(rejectUnary, UNARY_GRACE_MS).unref(), setTimeout(rejectAll, STREAM_GRACE_MS).unref()];
    }
  }

  /** Wraps etcd's methods with the check. */
  guard(methods: GrpcMethods): GrpcMethods {
    return new Map([...methods].map(([path, method]) => [path, this.#guarded(path as keyof Methods, method)]));
  }

  #guarded(path: keyof Methods, method: GrpcMethod): GrpcMethod {
    if (method.kind === 'stream')
      return {
        kind: 'stream',
        open: (call) => {
          if (this.#admitStream(call)) method.open(call);
        },
      };
    const isStream = METHODS[path].streams !== '';
    return {
      kind: 'unary',
      handle: (call, request) => {
        if (isStream ? this.#admitStream(call) : this.#admitUnary(call)) method.handle(call, request);
      },
    };
  }

  #isLeaderless(): boolean {
    const hasLeader = this.#hasLeader();
    this.update(hasLeader);
    return !hasLeader;
  }

  #admitUnary(call: GrpcCall): boolean {
    if (this.#rejects === 'nothing' || !requiresLeader(call) || !this.#isLeaderless()) return true;
    call.end(NO_LEADER);
    return false;
  }

  #admitStream(call: GrpcCall): boolean {
    if (!requiresLeader(call)) return true;
    if (this.#rejects === 'all' && this.#isLeaderless()) call.end(NO_LEADER);
    else this.#streams.add(call);
    return !call.isOver;
  }
}

function requiresLeader({ metadata }: GrpcCall): boolean {
  return metadata.get('hasleader') === 'true';
}
