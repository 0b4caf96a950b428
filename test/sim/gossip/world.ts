/**
 * Simulates gossip on its own at any scale, by running many production Swim state machines on a virtual network in
 * virtual time. All randomness comes from one seed, and `trace` is a fingerprint of every effect, so any run can be
 * reproduced.
 */
import type { RequestId } from '../../../src/model/ids.ts';
import { type SwimConfig, type SwimProfile, swimConfig } from '../../../src/core/swim/config.ts';
import type { SwimDelegate, SwimEffect, SwimEvent, SwimInput } from '../../../src/core/swim/messages.ts';
import { Fingerprint } from './fingerprint.ts';
import { GossipNetwork, type NetworkOptions } from './network.ts';
import { GossipNode } from './node.ts';

export interface WorldOptions extends NetworkOptions {
  readonly profile?: SwimProfile;
  readonly settings?: Partial<SwimConfig>;
  readonly delegate?: Partial<Omit<SwimDelegate, 'onEvent'>>;
  /** The number of steps between self-checks in large worlds. Small worlds check after every step. */
  readonly checkEvery?: number;
}

export interface Observation {
  readonly at: number;
  readonly observer: GossipNode;
  readonly event: SwimEvent;
}

const CHECK_EVERY = 997;
const SMALL_WORLD = 16;

export class GossipWorld extends GossipNetwork<SwimInput, SwimEffect, GossipNode> {
  readonly options: WorldOptions;
  readonly trace: Fingerprint = new Fingerprint();
  readonly #watchers: Set<(seen: Observation) => void> = new Set();
  #steps = 0;

  constructor(options: WorldOptions) {
    super(options);
    this.options = options;
  }

  /** Calls `watcher` with every event of every machine. Returns a function that unsubscribes it. */
  watch(watcher: (seen: Observation) => void): () => void {
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }

  /**
   * Starts a node on host number `n`. Starting the same number again creates a new process, which replaces the old
   * one in `nodes`.
   */
  start(n: number, { name = `n${n}`, port = 7946 }: { name?: string; port?: number } = {}): GossipNode {
    const advertise = { host: `10.${n >> 16}.${(n >> 8) & 255}.${n & 255}`, port };
    const config = swimConfig({ name, advertise, ...this.options.settings }, this.options.profile);
    const node: GossipNode = new GossipNode(config, this.below(2 ** 32), {
      ...this.options.delegate,
      onEvent: (event) => {
        for (const watcher of this.#watchers) watcher({ at: this.now, observer: node, event });
      },
    });
    const place = this.nodes.findIndex((other) => other.address.host === advertise.host);
    if (place < 0) this.nodes.push(node);
    else this.nodes[place] = node;
    this.listen(node);
    this.give(node, { kind: 'start', meta: Uint8Array.of(n & 255) });
    return node;
  }

  /** Starts nodes 1 to `count`, one every `everyMs`. Each joins through the first node. */
  grow(count: number, everyMs = 20): void {
    for (let n = 1; n <= count; n++) {
      const node = this.start(n);
      if (n > 1) this.join(node, this.nodes[0] as GossipNode);
      this.run(everyMs);
    }
  }

  join(node: GossipNode, through: GossipNode): RequestId {
    return this.ask(node, (requestId) => ({ kind: 'join', requestId, addresses: [through.address] }));
  }

  leave(node: GossipNode): RequestId {
    return this.ask(node, (requestId) => ({ kind: 'leave', requestId }));
  }

  protected override onEffects(node: GossipNode, effects: readonly SwimEffect[]): void {
    const { checkEvery = CHECK_EVERY } = this.options;
    this.#steps += 1;
    if (this.nodes.length <= SMALL_WORLD || this.#steps % checkEvery === 0) node.swim.check();
    for (const effect of effects) {
      if (effect.kind === 'reply') {
        node.replies.set(effect.requestId, effect.outcome);
      } else {
        this.trace.add(this.now, node.name, effect);
        this.transmit(node, effect);
      }
    }
  }
}
