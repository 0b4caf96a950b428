/** What the page knows: the present picture, and those before it. */
import { TAG_FEATURES } from '../../../model/tags.ts';
import type { Action } from '../view/actions.ts';
import { type Happening, happenedBetween } from '../view/happenings.ts';
import type { PictureMessage } from '../view/messages.ts';
import { type Picture, withMessage } from '../view/picture.ts';
import { type PageCaller, readJson } from './calls.ts';
import { firstAnswering, followNode } from './follow.ts';

/** Pictures to look back at. They share what has not changed. */
const PAST_MAX = 1_000;
const HAPPENINGS_MAX = 500;

export interface Past {
  readonly picture: Picture;
  readonly happenings: readonly Happening[];
}

export interface Known {
  /** The one that is shown. */
  readonly picture: Picture | undefined;
  /** Milliseconds since the picture was true, by the clock of the page, are counted from here. */
  readonly heardAt: number;
  /** Why there is no news; undefined while there is. */
  readonly broken: { readonly reason: string; readonly isRefused: boolean; readonly needsLogin: boolean } | undefined;
  /** The newest last. */
  readonly past: readonly Past[];
  /** Undefined: the present is shown. */
  readonly lookingAt: number | undefined;
  /** Undefined until the node has said who looks. */
  readonly caller: PageCaller | undefined;
  /** Waits for the reader to confirm it. */
  readonly action: Action | undefined;
  /** Counts the actions that were sent: what a view has asked for may be otherwise after each. */
  readonly performed: number;
}

const NOTHING: Known = {
  picture: undefined,
  heardAt: performance.now(),
  broken: undefined,
  past: [],
  lookingAt: undefined,
  caller: undefined,
  action: undefined,
  performed: 0,
};

export class Store {
  #known: Known = NOTHING;
  #newest: Picture | undefined;
  #breaks = 0;
  readonly #listeners: Set<() => void> = new Set();

  get known(): Known {
    return this.#known;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  run(): void {
    void followNode({
      onMessage: (message) => this.take(message),
      onBreak: (reason, { isRefused, needsLogin }) => {
        this.#breaks += 1;
        this.#change({ broken: { reason, isRefused, needsLogin } });
        // A node that restarts is back at once; else the page goes on elsewhere.
        if (!isRefused && this.#breaks > 1) void this.#goOnElsewhere();
      },
    });
  }

  take(message: PictureMessage): void {
    const before = this.#newest;
    const picture = withMessage(before, message);
    if (picture === undefined) return;
    this.#newest = picture;
    this.#breaks = 0;
    const heardAt = performance.now();
    const isPulse =
      message.node === undefined &&
      message.members === undefined &&
      message.map === undefined &&
      message.gone === undefined;
    const past = isPulse ? this.#known.past : this.#withPast({ picture, happenings: happenedBetween(before, picture) });
    const shown = this.#known.lookingAt === undefined ? { picture } : {};
    this.#change({ ...shown, past, heardAt, broken: undefined });
    // A node without a leader does not know yet who may do what.
    if (message.isWhole === true || picture.node.leader !== before?.node.leader)
      void readJson<PageCaller>('console/caller').then((caller) =>
        this.#change(caller === undefined ? {} : { caller }),
      );
  }

  /** Shows the cluster as it was then, in milliseconds since 1970; undefined: as it is. */
  lookAt(at: number | undefined): void {
    const { past } = this.#known;
    const then =
      at === undefined ? this.#newest : (past.findLast(({ picture }) => picture.wall <= at) ?? past[0])?.picture;
    this.#change({ lookingAt: at, picture: then });
  }

  propose(action: Action | undefined): void {
    this.#change({ action });
  }

  notePerformed(): void {
    this.#change({ performed: this.#known.performed + 1 });
  }

  #withPast(next: Past): readonly Past[] {
    return [...this.#known.past, next].slice(-PAST_MAX);
  }

  #change(change: Partial<Known>): void {
    this.#known = { ...this.#known, ...change };
    for (const listener of this.#listeners) listener();
  }

  async #goOnElsewhere(): Promise<void> {
    // There the browser may ask for a password or a certificate, which should not come unasked.
    if (location.protocol !== 'http:') return;
    // The answer to what the reader has asked for would be lost.
    if (this.#known.action !== undefined) return;
    const origin = await firstAnswering(othersOf(this.#newest).map(({ url }) => url));
    if (origin !== undefined && this.#known.broken !== undefined) location.replace(`${origin}/${location.hash}`);
  }
}

export interface OtherNode {
  readonly name: string;
  readonly url: string;
}

const OTHERS_MAX = 12;

/** Where else the console is served: voters first, as in the policy of the page. */
export function othersOf(picture: Picture | undefined): readonly OtherNode[] {
  if (picture === undefined) return [];
  const voters = new Set(picture.node.voters);
  return picture.members
    .filter(({ name, status, tags }) => status === 'alive' && name !== picture.node.id && isAddress(tags['ep.http']))
    .filter(({ tags }) => TAG_FEATURES in tags)
    .sort((a, b) => Number(voters.has(b.name)) - Number(voters.has(a.name)))
    .slice(0, OTHERS_MAX)
    .map(({ name, tags }) => ({ name, url: `${location.protocol}//${tags['ep.http']}` }));
}

/** Tags are what others say: a link must not lead to anything else. */
function isAddress(text: string | undefined): boolean {
  return text !== undefined && /^(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i.test(text);
}

export function newestHappenings(past: readonly Past[]): readonly Happening[] {
  return past
    .flatMap(({ happenings }) => happenings)
    .slice(-HAPPENINGS_MAX)
    .reverse();
}
