/** Publishes the cluster's shard hash with its map, and warns about shard options that cannot be met. */
import { resizeLimitText } from '../../../model/shards/shard-count-warning.ts';
import { SHARD_COUNT_MAX } from '../../../model/shards/shard-functions.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { ReplicatedState } from '../replica/replicated-state.ts';

export interface ClusterHashContext extends Pick<BaseContext, 'config'> {
  readonly ownMember: { readonly replica: { readonly state: ReplicatedState } };
}

export class ClusterHash {
  readonly #context: ClusterHashContext;
  #published: { readonly source: ShardMap; readonly map: ShardMap } | undefined;
  #hasReportedMismatch = false;

  constructor(context: ClusterHashContext) {
    this.#context = context;
  }

  /**
   * Adds the hash to a map that leaves the core, so that no reader has a map without knowing its hash. The result is
   * the same object until the map changes.
   */
  addTo(source: ShardMap | undefined): ShardMap | undefined {
    const { shardHash } = this.#context.ownMember.replica.state;
    if (source === undefined) return undefined;
    if (this.#published?.source !== source) this.#published = { source, map: { ...source, shardHash } };
    return this.#published.map;
  }

  /** Called when this node has created the cluster. */
  onCreated(effects: ClusterEffect[]): void {
    const { shardCount } = this.#context.config.sharding;
    if (2 * shardCount > SHARD_COUNT_MAX) warn(resizeLimitText(shardCount), effects);
  }

  /** Compares this node's option, if it has one, with the cluster's hash. */
  evaluate(effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    const { creation, shardHash } = ownMember.replica.state;
    if (config.shardHash === undefined || config.shardHash === shardHash) return;
    if (creation === undefined || this.#hasReportedMismatch) return;
    this.#hasReportedMismatch = true;
    warn(
      `this node uses the shard hash that its cluster was created with (${shardHash}), and ignores ` +
        `--shard-hash ${config.shardHash}: a cluster's hash cannot be changed, so remove the option or create a new cluster`,
      effects,
    );
  }
}
