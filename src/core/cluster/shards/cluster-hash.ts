/** Publishes the cluster's shard hash with its map, and warns about options that do not suit the hash. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { resizeLimitText, shardCountWarning } from '../../../model/shards/shard-count-warning.ts';
import { DEFAULT_SHARD_HASH } from '../../../model/shards/shard-hash.ts';
import { SHARD_COUNT_MAX, type ShardMap } from '../../../model/shards/shard-map.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { NumberRecords } from '../replica/number-records.ts';
import type { ReplicatedState } from '../replica/replicated-state.ts';

interface ClusterHashContext extends Pick<BaseContext, 'config'> {
  readonly ownMember: {
    readonly records: Pick<NumberRecords, 'isWriting' | 'read' | 'write'>;
    readonly replica: { readonly isLeader: boolean; readonly state: ReplicatedState };
  };
}

export class ClusterHash {
  readonly #context: ClusterHashContext;
  #published: { readonly source: ShardMap; readonly map: ShardMap } | undefined;
  #hasReportedMismatch = false;

  constructor(context: ClusterHashContext) {
    this.#context = context;
  }

  /** Whether an operator has chosen the cluster's hash, instead of getting it by default. */
  get isChosen(): boolean {
    const { config, ownMember } = this.#context;
    const { shardHash } = ownMember.replica.state;
    return (
      shardHash !== DEFAULT_SHARD_HASH || shardHash === config.shardHash || ownMember.records.read('chosen-hash') > 0
    );
  }

  /**
   * Adds the hash to a map that leaves the core, so that no reader has a map without knowing its hash. The result is
   * the same object until the map changes.
   */
  addTo(source: ShardMap | undefined): ShardMap | undefined {
    const { shardHash } = this.#context.ownMember.replica.state;
    if (source === undefined || shardHash === DEFAULT_SHARD_HASH) return source;
    if (this.#published?.source !== source) this.#published = { source, map: { ...source, shardHash } };
    return this.#published.map;
  }

  /** Called when this node has created the cluster. */
  onCreated(effects: ClusterEffect[]): void {
    const { shardHash, sharding } = this.#context.config;
    const warning = shardHash === undefined ? shardCountWarning(sharding.shardCount) : undefined;
    if (warning !== undefined) warn(warning, effects);
    if (2 * sharding.shardCount > SHARD_COUNT_MAX) warn(resizeLimitText(sharding.shardCount), effects);
  }

  /** Called when this leader has accepted a resize. */
  onResize(from: number, to: number, effects: ClusterEffect[]): void {
    const warning = this.isChosen ? undefined : shardCountWarning(to, from);
    if (warning !== undefined) warn(warning, effects);
  }

  /** Compares this node's option with the cluster's hash. A leader records an explicit choice of the default. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    const { replica, records } = ownMember;
    if (config.shardHash === undefined || replica.state.creation === undefined || this.#hasReportedMismatch) return;
    const { shardHash } = replica.state;
    if (shardHash !== config.shardHash) {
      this.#hasReportedMismatch = true;
      warn(
        `this node uses the shard hash that its cluster was created with (${shardHash}), and ignores ` +
          `--shard-hash ${config.shardHash}: a cluster's hash cannot be changed, so remove the option or create a new cluster`,
        effects,
      );
    } else if (shardHash === DEFAULT_SHARD_HASH && replica.isLeader && !records.isWriting) {
      if (records.read('chosen-hash') === 0) records.write('chosen-hash', 1, now, effects);
    }
  }
}
