/** Runs Serf nodes on the simulated gossip network, and records their events, replies and keyring files. */
import { SeededRandom } from '../../../src/base/random.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { RequestId } from '../../../src/model/ids.ts';
import type { MemberStatus } from '../../../src/model/gossip/member.ts';
import { type SerfConfig, serfConfig } from '../../../src/core/serf/config.ts';
import type { OwnClaim, SerfEffect, SerfEvent, SerfInput, SerfOutcome } from '../../../src/core/serf/messages.ts';
import { type MergeFilter, Serf } from '../../../src/core/serf/serf.ts';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import { GossipNetwork } from '../../sim/gossip/network.ts';
import { GossipProcess } from '../../sim/gossip/process.ts';

export interface NodeOptions {
  readonly tags?: ReadonlyMap<string, string>;
  readonly port?: number;
  readonly mergeFilter?: MergeFilter;
  readonly config?: Partial<Omit<SerfConfig, 'swim'>>;
  readonly swim?: Partial<SwimConfig>;
  readonly ownClaim?: () => OwnClaim;
}

export class SerfNode extends GossipProcess<SerfInput, SerfEffect> {
  readonly serf: Serf;
  readonly events: SerfEvent[] = [];
  readonly replies: Map<number, SerfOutcome> = new Map();
  /** The contents of the node's keyring file, or undefined if it has not been written yet. */
  keyringFile: readonly string[] | undefined;
  /** If set, writing the keyring file fails with this error. */
  diskError: string | undefined;

  constructor(serf: Serf, address: Endpoint) {
    super(serf, address);
    this.serf = serf;
  }

  statusOf(name: string): MemberStatus | undefined {
    return this.serf.member(name)?.status;
  }

  /** Returns the member name of each event of the given kind. */
  heard(kind: SerfEvent['kind']): string[] {
    return this.events
      .filter((event) => event.kind === kind)
      .map((event) => ('member' in event ? event.member.name : ''));
  }
}

export class SerfWorld extends GossipNetwork<SerfInput, SerfEffect, SerfNode> {
  /** Transforms the bytes that a node sends over a stream. */
  forge: (from: SerfNode, bytes: Uint8Array) => Uint8Array = (_from, bytes) => bytes;
  /** All data that was sent over streams. */
  readonly streamed: Uint8Array[] = [];
  /** One line per datagram and event, for comparing runs. */
  readonly trace: string[] = [];

  constructor(seed: number) {
    super({ seed, hasLosslessStreams: true });
  }

  add(name: string, options: NodeOptions = {}): SerfNode {
    const address = { host: '10.0.0.1', port: options.port ?? 7000 + this.nodes.length };
    const config = serfConfig({ ...options.config, swim: { ...options.swim, name, advertise: address } });
    const random = new SeededRandom(this.below(2 ** 32));
    const { mergeFilter, ownClaim } = options;
    const serf = new Serf({ config, random, ...(mergeFilter && { mergeFilter }), ...(ownClaim && { ownClaim }) });
    const node = new SerfNode(serf, address);
    this.nodes.push(node);
    this.listen(node);
    this.give(node, { kind: 'start', tags: options.tags ?? new Map() });
    return node;
  }

  /** Adds nodes n1, n2 and so on, joins them all to the first, and lets gossip converge. */
  cluster(count: number, options: NodeOptions = {}): SerfNode[] {
    const nodes = Array.from({ length: count }, (_, i) => this.add(`n${i + 1}`, options));
    for (const node of nodes.slice(1)) this.join(node, nodes[0] as SerfNode);
    this.run(3_000);
    return nodes;
  }

  join(node: SerfNode, to: SerfNode): RequestId {
    return this.ask(node, (requestId) => ({ kind: 'join', requestId, addresses: [to.address] }));
  }

  leave(node: SerfNode): RequestId {
    return this.ask(node, (requestId) => ({ kind: 'leave', requestId }));
  }

  protected override onEffects(node: SerfNode, effects: readonly SerfEffect[]): void {
    node.serf.check();
    for (const effect of effects) {
      switch (effect.kind) {
        case 'sendDatagram':
          this.trace.push(`${this.now.toFixed(3)} ${node.serf.name} > ${effect.to.port} ${effect.bytes.length}`);
          this.transmit(node, effect);
          break;
        case 'sendStream': {
          const bytes = this.forge(node, effect.bytes);
          this.streamed.push(bytes);
          this.transmit(node, { ...effect, bytes });
          break;
        }
        case 'openStream':
        case 'closeStream':
        case 'holdStream':
        case 'tryPort':
          this.transmit(node, effect);
          break;
        case 'saveKeyring':
          this.#saveKeyring(node, effect);
          break;
        case 'reply':
          node.replies.set(effect.requestId, effect.outcome);
          break;
        case 'notify':
          node.events.push(effect.event);
          this.trace.push(`${this.now.toFixed(3)} ${node.serf.name} ${effect.event.kind}`);
          break;
      }
    }
  }

  /** Simulates an asynchronous disk write. */
  #saveKeyring(node: SerfNode, { save, keys }: SerfEffect & { readonly kind: 'saveKeyring' }): void {
    this.after(20, () => {
      if (node.diskError === undefined) node.keyringFile = keys;
      this.give(node, { kind: 'keyringSaved', save, error: node.diskError });
    });
  }
}
