/**
 * A common interface to two programs that speak the same gossip protocol: funknode as a gossip-only `non-member`, and
 * HashiCorp's Serf agent.
 */
import { Funknode } from './funknode.ts';
import { Program } from './program.ts';

export type Side = 'funknode' | 'serf';

/** The gossip ports, on which packet loss can be simulated. */
export const GOSSIP_PORTS: { readonly first: number; readonly last: number } = { first: 21_000, last: 21_999 };
const FIRST_PORT: number = GOSSIP_PORTS.first;
const RPC_OFFSET = 1_000;

/** A member's status change, as observed by another member. */
export interface Observation {
  readonly kind: 'joined' | 'failed' | 'left';
  readonly who: string;
  readonly at: number;
}

export class Gossiper {
  readonly name: string;
  readonly program: Program;
  readonly #observations: Observation[] = [];
  readonly #present: Set<string> = new Set();
  readonly #onSight: () => void;

  /** `number` determines the member's name and port. All other members join through member 1. */
  constructor(side: Side, number: number, cluster: string, onSight: () => void) {
    this.name = `n${number}`;
    this.#onSight = onSight;
    const join = number === 1 ? undefined : `127.0.0.1:${FIRST_PORT + 1}`;
    const at = `127.0.0.1:${FIRST_PORT + number}`;
    this.program = side === 'serf' ? this.#serf(at, join) : this.#funknode(at, cluster, join);
  }

  /** The number of members that this member considers alive, including itself. */
  get alive(): number {
    return this.#present.size;
  }

  /** The port of the member's Serf agent RPC. */
  get rpcPort(): number {
    return FIRST_PORT + RPC_OFFSET + Number(this.name.slice(1));
  }

  /**
   * Returns the time at which this member first observed the change after `from`, or undefined if it has not observed
   * it yet.
   */
  saw(kind: Observation['kind'], who: string, from: number): number | undefined {
    return this.#observations.find((sight) => sight.kind === kind && sight.who === who && sight.at >= from)?.at;
  }

  lastObservationAt(): number {
    return this.#observations.at(-1)?.at ?? Number.NaN;
  }

  /** Returns the number of failures that this member has reported since `from`. */
  failures(from: number): number {
    return this.#observations.filter((sight) => sight.kind === 'failed' && sight.at >= from).length;
  }

  #serf(at: string, join: string | undefined): Program {
    const rpc = `127.0.0.1:${this.rpcPort}`;
    const words = ['serf', 'agent', `-node=${this.name}`, `-bind=${at}`, `-rpc-addr=${rpc}`, '-log-level=info'];
    return new Program(join === undefined ? words : [...words, `-join=${join}`], (line, seenAt) => {
      const match = /EventMember(Join|Failed|Leave): (\S+)/.exec(line);
      if (match !== null) this.#see(SERF_WORDS[match[1] as keyof typeof SERF_WORDS], match[2] as string, seenAt);
    });
  }

  #funknode(at: string, cluster: string, join: string | undefined): Program {
    const rpc = ['--serf-rpc-addr', `127.0.0.1:${this.rpcPort}`];
    const args = ['--role', 'non-member', '--serf-endpoint', at, '--join', join ?? at, ...rpc];
    const node = new Funknode({ id: this.name, cluster, args });
    node.watch(() => {
      const line = node.lines.at(-1);
      const kind = OUR_WORDS[line?.event as keyof typeof OUR_WORDS];
      if (line !== undefined && kind !== undefined) this.#see(kind, String(line.fields['member']), line.at);
    });
    return node;
  }

  #see(kind: Observation['kind'], who: string, at: number): void {
    this.#observations.push({ kind, who, at });
    if (kind === 'joined') this.#present.add(who);
    else this.#present.delete(who);
    this.#onSight();
  }
}

const SERF_WORDS = { Join: 'joined', Failed: 'failed', Leave: 'left' } as const;
const OUR_WORDS = { memberJoined: 'joined', memberFailed: 'failed', memberLeft: 'left' } as const;
