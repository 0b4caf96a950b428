/**
 * Decides which node creates the cluster if there is none, and builds the first log entries. Every node that is not yet
 * in a cluster tracks the set of other such nodes. Once that set is stable, the node with the smallest ID creates the
 * cluster and adds the others (raft.md 9.5).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Random, randomBelow } from '../../../base/random.ts';
import {
  ATTACHED_BOOT_MIN,
  type Boot,
  type ClusterId,
  type LogIndex,
  type MemberId,
  type NodeId,
  type Term,
} from '../../../model/ids.ts';
import { EMPTY_CONFIGURATION, EMPTY_RECOVERED_LOG, type RecoveredLog } from '../../../model/cluster/log.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import { encodeConfiguration } from '../../../wire/raft/entry.ts';
import type { NewCluster } from '../replica/replicated-state.ts';

/** The set of nodes without a cluster is considered stable once it has not changed for this long. */
const STABLE_MS = 500;
/** How long to wait for missing initial members before creating the cluster without them. */
const INITIAL_NODES_TIMEOUT_MS = 1_500;
/**
 * How much longer each node waits than the node with the next smaller ID. A node with a larger ID eventually creates
 * the cluster, because the nodes ahead of it may not be allowed to.
 */
const DELAY_PER_RANK_MS = 3_000;
/**
 * The delay per rank if the options specify which nodes, or how many, create the cluster. It is longer because all of
 * these nodes are allowed to create it, so the first one is probably just slow, and a second cluster would be worse
 * than a delay.
 */
const DECLARED_DELAY_PER_RANK_MS = 10_000;
/** The additional delay if a node with a smaller ID is known to be allowed to create the cluster, and is just slow. */
const SLOW_CREATOR_MS = 30_000;
const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export interface CreationMode {
  /** Set by `--zeroconf`, which searches the whole network with mDNS. */
  readonly isZeroconf: boolean;
  /** Set by `--bootstrap`, which creates the cluster immediately. */
  readonly isBootstrap: boolean;
  /** The value of `--bootstrap-expect`, or of `--min-voters` with `--zeroconf`, or 0 if neither is set. */
  readonly expect: number;
  /** The nodes in `--initial-cluster`. A majority of them must be present to create the cluster. */
  readonly initialNodes?: readonly NodeId[];
  /** Whether the new cluster's fencing tokens start at a floor that is derived from the time. */
  readonly raisesTokens?: boolean;
}

export interface CreationInput {
  readonly self: NodeId;
  /** The live nodes with this cluster name that may vote and have no cluster ID, including this node. */
  readonly undecided: readonly NodeId[];
  /** The other undecided nodes that have announced that they may create the cluster. */
  readonly eligible?: readonly NodeId[];
  /** Whether the search has finished, and a gossip join has been attempted with every node that it found. */
  readonly hasSearchResponse: boolean;
}

export class ClusterCreation {
  readonly #mode: CreationMode;
  #seen = '';
  #stableSince: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(mode: CreationMode) {
    this.#mode = mode;
  }

  /** Whether the options allow this node to create a cluster. */
  get mayCreate(): boolean {
    const { isBootstrap, isZeroconf, expect } = this.#mode;
    return isBootstrap || isZeroconf || expect > 0 || this.initialNodes.length > 0;
  }

  get isBootstrap(): boolean {
    return this.#mode.isBootstrap;
  }

  get expect(): number {
    return this.#mode.expect;
  }

  get initialNodes(): readonly NodeId[] {
    return this.#mode.initialNodes ?? [];
  }

  /** Returns true if this node should create the cluster now. */
  evaluate(input: CreationInput, now: MonotonicMs): boolean {
    if (this.#mode.isBootstrap) return true;
    const { initialNodes } = this;
    const isEligible = (node: NodeId): boolean => initialNodes.length === 0 || initialNodes.includes(node);
    const ranked = input.undecided.filter(isEligible).sort();
    const seen = ranked.join(' ');
    if (seen !== this.#seen) {
      this.#seen = seen;
      this.#stableSince = now;
    }
    const rank = ranked.indexOf(input.self);
    const isDeclared = initialNodes.length > 0 || this.#mode.expect > 0;
    const isPreceded = input.eligible?.some((node) => isEligible(node) && node < input.self) === true;
    const delayMs =
      rank * (isDeclared ? DECLARED_DELAY_PER_RANK_MS : DELAY_PER_RANK_MS) + (isPreceded ? SLOW_CREATOR_MS : 0);
    if (initialNodes.length > 0) {
      // Two disjoint groups cannot both be a majority, so a network partition cannot produce a second cluster.
      if (rank === -1 || ranked.length * 2 <= initialNodes.length) return false;
      return (
        now - this.#stableSince >= delayMs + (ranked.length === initialNodes.length ? 0 : INITIAL_NODES_TIMEOUT_MS)
      );
    }
    const { expect, isZeroconf } = this.#mode;
    if (isZeroconf && !input.hasSearchResponse) return false;
    // More nodes than expected may be starting, and one of them may already be creating the cluster.
    if (expect > 0) return ranked.length >= expect && now - this.#stableSince >= delayMs + (expect > 1 ? STABLE_MS : 0);
    return isZeroconf && now - this.#stableSince >= STABLE_MS + delayMs;
  }
}

/**
 * Returns the log of a new cluster, which contains a configuration with the creator as the only voter, and the creation
 * record.
 */
export function logOfNewCluster(self: MemberId, creation: NewCluster): RecoveredLog {
  const configuration = { ...EMPTY_CONFIGURATION, voters: [self] };
  const term = 1 as Term;
  return {
    ...EMPTY_RECOVERED_LOG,
    hardState: { term, vote: null },
    entries: [
      { index: 1 as LogIndex, term, kind: 'config', data: encodeConfiguration(configuration) },
      { index: 2 as LogIndex, term, kind: 'command', data: encodeCommand({ kind: 'create', ...creation }) },
    ],
  };
}

/** Returns true if the log has never been written, meaning that it has no entries, snapshot or term. */
export function isUnwritten({ entries, snapshot, hardState }: RecoveredLog): boolean {
  return entries.length === 0 && snapshot === undefined && hardState.term === 0;
}

/**
 * Generates a cluster ID of 16 random bytes in unpadded base64url. It has 22 characters, the last of which carries two
 * bits.
 */
export function mintClusterId(random: Random): ClusterId {
  let text = '';
  for (let i = 0; i < 21; i++) text += BASE64URL[randomBelow(random, 64)];
  return (text + BASE64URL[randomBelow(random, 4) * 16]) as ClusterId;
}

/** Generates a boot ID, which is a positive random 53-bit number that changes each time a node starts. */
export function mintBoot(random: Random): Boot {
  return (1 + randomBelow(random, ATTACHED_BOOT_MIN - 1)) as Boot;
}
