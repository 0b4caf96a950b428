/** A process in the gossip world, which runs Swim with no layer above it. */
import { EMPTY_BYTES } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { RequestId } from '../../../src/model/ids.ts';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import type { SwimDelegate, SwimEffect, SwimInput, SwimOutcome } from '../../../src/core/swim/messages.ts';
import { Swim } from '../../../src/core/swim/swim.ts';
import { GossipProcess } from './process.ts';

export class GossipNode extends GossipProcess<SwimInput, SwimEffect> {
  readonly name: string;
  readonly swim: Swim;
  readonly replies: Map<RequestId, SwimOutcome> = new Map();

  constructor(config: SwimConfig, seed: number, delegate: Partial<SwimDelegate>) {
    const swim = new Swim({ config, random: new SeededRandom(seed), delegate: { ...DEFAULT_DELEGATE, ...delegate } });
    super(swim, config.advertise);
    this.name = config.name;
    this.swim = swim;
  }

  /** The number of alive or suspect members, including this node. */
  get presentCount(): number {
    const { membersAlive, membersSuspect } = this.swim.stats;
    return membersAlive + membersSuspect;
  }

  /** Returns this node's view of the alive and suspect members, as sorted text. */
  view(): string {
    return this.swim
      .members()
      .filter(({ state }) => state === 'alive' || state === 'suspect')
      .map(
        ({ name, state, incarnation, address, meta }) =>
          `${name}@${formatEndpoint(address)} ${state} ${incarnation} ${meta[0]}`,
      )
      .sort()
      .join(', ');
  }
}

/** A delegate with no layer above gossip. It has no user messages or extra state, and rejects no members. */
const DEFAULT_DELEGATE: SwimDelegate = {
  onEvent: () => undefined,
  onUserMessage: () => undefined,
  respondToRequest: () => undefined,
  localState: () => EMPTY_BYTES,
  mergeRemoteState: () => undefined,
  hasBroadcasts: () => false,
  takeBroadcasts: () => [],
  ackPayload: () => EMPTY_BYTES,
  onAckPayload: () => undefined,
  refuseMerge: () => undefined,
  refuseAlive: () => undefined,
  mayReclaim: () => false,
  mayReplaceSilent: () => false,
  isFunknode: () => true,
};
