/**
 * One machine in the gossip world, with its process's stream IDs and the socket data that is buffered while the process
 * is paused.
 */
import { EMPTY_BYTES } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { StreamId } from '../../../src/model/ids.ts';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import type { SwimDelegate, SwimEffect, SwimEvent, SwimInput } from '../../../src/core/swim/messages.ts';
import { Swim } from '../../../src/core/swim/swim.ts';

export type NetworkEffect = Exclude<SwimEffect, { readonly kind: 'reply' }>;

export class GossipNode {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly swim: Swim;
  isUp = true;
  /** The time at which the process exited. */
  endedAt: number = Number.POSITIVE_INFINITY;
  isPaused = false;
  isClogged = false;
  /** The number of datagrams dropped because the socket buffer was full while the process was paused. */
  overflowed = 0;
  #nextAccepted = 1;
  #waiting: SwimInput[] = [];
  #waitingBytes = 0;
  #heldBack: NetworkEffect[] = [];

  constructor(config: SwimConfig, seed: number, onEvent: (event: SwimEvent) => void) {
    this.name = config.name;
    this.endpoint = config.advertise;
    this.swim = new Swim({ config, random: new SeededRandom(seed), delegate: createDelegate(onEvent) });
  }

  nextAccepted(): StreamId {
    const id = this.#nextAccepted as StreamId;
    this.#nextAccepted += 2;
    return id;
  }

  wait(input: SwimInput, bytes: number, bytesMax: number): void {
    if (this.#waitingBytes + bytes > bytesMax) {
      this.overflowed += 1;
      return;
    }
    this.#waitingBytes += bytes;
    this.#waiting.push(input);
  }

  holdBack(effect: NetworkEffect): void {
    this.#heldBack.push(effect);
  }

  takeHeldBack(): NetworkEffect[] {
    const heldBack = this.#heldBack;
    this.#heldBack = [];
    return heldBack;
  }

  takeWaiting(): SwimInput[] {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    return waiting;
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

/** Creates a delegate with no layer above gossip. It has no user messages or extra state, and rejects no members. */
function createDelegate(onEvent: (event: SwimEvent) => void): SwimDelegate {
  return {
    onEvent,
    onUserMessage: () => undefined,
    answerRequest: () => undefined,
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
}
