/**
 * Exhaustively explores small scopes (testing.md 1). With three Raft cores, it tries every order in which timers fire,
 * messages arrive or are lost, disk writes complete, a client proposes and a process crashes, up to a small number of
 * each. The search is breadth-first, so it finds the shortest path to a violation.
 *
 * It runs the real core, whose internal state cannot be copied. A node is therefore stored as its history, which
 * consists of the disk that it started with and its inputs since then, and is restored by replaying them. Histories
 * that end in the same state are merged. Comparing states requires access to the core's private fields, so
 * {@link openFields} rewrites a copy of its code.
 */
import { present } from '../../../src/base/assert.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import type { RaftMessage } from '../../../src/core/raft/messages.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { encodeRaftMessage } from '../../../src/wire/raft/rpc.ts';
import {
  type NodeAction,
  Core,
  type Disk,
  type Envelope,
  type NodeHistory,
  MEMBERS,
  NAMES,
  nameOf,
} from './explored-core.ts';
import { SeenStates } from './seen-states.ts';
import { configurationOf, creationEntry } from './world.ts';
import type { Change } from '../../sim/planted/planting.ts';

/** Sends commit notices in the same action as the commit, because the exploration has no action for a short wait. */
export const IMMEDIATE_COMMIT_NOTICES: Change = {
  file: 'src/core/raft/leader.js',
  rule: 'COMMIT_NOTICE_MS = 3;',
  broken: 'COMMIT_NOTICE_MS = 0;',
};

/** The limits of an exploration. */
export interface Scope {
  /**
   * The total number of election timeouts across all nodes. The nodes are symmetric, so the first timeout is always on
   * the first node.
   */
  readonly timeouts: number;
  /** The number of times that a leader's heartbeat timer fires. */
  readonly heartbeats: number;
  readonly proposals: number;
  /** The number of crashes, each followed by a restart from the durable state. */
  readonly crashes: number;
  /** Whether disk writes can complete at any point. Otherwise, they complete before the node does anything else. */
  readonly hasSlowDisks: boolean;
  /** The maximum number of states to explore. */
  readonly statesMax: number;
}

export interface Explored {
  readonly states: number;
  /** The number of single-node histories that were replayed. */
  readonly lives: number;
  /** The number of inputs on the longest path. */
  readonly depth: number;
  /** Whether every state within the scope was reached. */
  readonly isExhausted: boolean;
  /** The number of states that have a leader. `committed` counts those in which a client's entry is committed. */
  readonly led: number;
  readonly committed: number;
}

interface Step {
  readonly life: NodeHistory;
  readonly sends: readonly number[];
}

interface World {
  readonly lives: readonly NodeHistory[];
  /** The sorted IDs of undelivered messages. A lost message stays here forever. */
  readonly bag: readonly number[];
  /**
   * The longest list of entries that any node has known to be committed, each as `entry@term` with the term in which it
   * was committed.
   */
  readonly ledger: number;
  /** The leader of each term, as `term=node`. */
  readonly leaders: number;
  readonly left: { readonly timeouts: number; readonly heartbeats: number; readonly proposals: number };
  readonly crashesLeft: number;
  readonly number: number;
}

const QUORUM = 2;

export class Violation extends Error {}

/** Explores all of `scope`. Throws a {@link Violation} with the shortest path to any broken invariant. */
export function explore(scope: Scope, raft: typeof Raft): Explored {
  return new Exploration(scope, raft).go();
}

/** Returns a module's code with all private fields made public. */
export function openFields(code: string): string {
  return code.replaceAll(/(?<=[\s.!(])#(?=[a-z])/g, '$');
}

class Exploration {
  readonly #scope: Scope;
  readonly #raft: typeof Raft;
  readonly #steps: Map<string, Step> = new Map();
  readonly #envelopes: Envelope[] = [];
  readonly #envelopeIds: Map<string, number> = new Map();
  readonly #texts: string[] = [];
  readonly #textIds: Map<string, number> = new Map();
  readonly #seen: SeenStates;
  /** For each state, the previous state and the step that led from it. */
  readonly #parents: number[] = [];
  readonly #acts: number[] = [];
  readonly #lives: Map<string, NodeHistory> = new Map();
  #led = 0;
  #committed = 0;
  #isCut = false;

  constructor(scope: Scope, raft: typeof Raft) {
    this.#scope = scope;
    this.#raft = raft;
    this.#seen = new SeenStates(scope.statesMax);
  }

  go(): Explored {
    let depth = 0;
    for (let level = [this.#first()]; level.length > 0; depth++) {
      const next: World[] = [];
      for (const world of level) this.#expand(world, next);
      if (next.length === 0) break;
      level = next;
    }
    const states = this.#parents.length;
    const led = this.#led;
    const committed = this.#committed;
    return { states, lives: this.#lives.size, depth, isExhausted: !this.#isCut, led, committed };
  }

  #first(): World {
    const creation = creationEntry(configurationOf(NAMES));
    const disk = { hardState: { term: creation.term, vote: null }, entries: [creation] };
    const { timeouts, heartbeats, proposals, crashes } = this.#scope;
    this.#parents.push(-1);
    this.#acts.push(-1);
    return {
      lives: NAMES.map((_, node) => this.#replay(node, disk, [{ kind: 'start' }]).life),
      bag: [],
      ledger: this.#text(`${nameOf(creation)}@${creation.term}`),
      leaders: this.#text(''),
      left: { timeouts, heartbeats, proposals },
      crashesLeft: crashes,
      number: 0,
    };
  }

  #expand(world: World, next: World[]): void {
    const { lives, bag, left } = world;
    for (const [at, id] of bag.entries()) {
      if (bag[at - 1] === id) continue;
      const { to } = present(this.#envelopes[id], 'a message has its envelope');
      this.#do(world, to, { kind: 'message', id }, { bag: bag.toSpliced(at, 1) }, next);
    }
    for (const [node, { role, queue }] of lives.entries()) {
      const isLeader = role === 'leader';
      if (queue.length > 0) this.#do(world, node, { kind: 'sync' }, {}, next);
      // The election timer does not fire while the term or the vote is waiting for the disk (raft.md 4.8).
      const hasTimer = !isLeader && queue.every(({ hardState }) => hardState === undefined);
      if (hasTimer && left.timeouts > 0 && (node === 0 || left.timeouts < this.#scope.timeouts))
        this.#do(world, node, { kind: 'timer' }, { left: { ...left, timeouts: left.timeouts - 1 } }, next);
      if (isLeader && left.heartbeats > 0)
        this.#do(world, node, { kind: 'heartbeat' }, { left: { ...left, heartbeats: left.heartbeats - 1 } }, next);
      if (isLeader && left.proposals > 0)
        this.#do(world, node, { kind: 'propose' }, { left: { ...left, proposals: left.proposals - 1 } }, next);
      if (world.crashesLeft > 0) this.#do(world, node, { kind: 'crash' }, { crashesLeft: world.crashesLeft - 1 }, next);
    }
  }

  #do(world: World, node: number, act: NodeAction, change: Partial<World>, next: World[]): void {
    const before = present(world.lives[node], 'a node has a life');
    let step: Step;
    try {
      step = this.#step(before, act);
    } catch (error) {
      throw this.#violation(world, node, act, (error as Error).message);
    }
    const bag = [...(change.bag ?? world.bag), ...step.sends]
      .filter((id) => !this.#isObsolete(id, step.life))
      .sort((a, b) => a - b);
    const lives = world.lives.with(node, step.life);
    const draft = { ...world, ...change, lives, bag };
    const broken = this.#check(draft, node);
    if ('broken' in broken) throw this.#violation(world, node, act, broken.broken);
    const after: World = { ...draft, ...broken, number: this.#parents.length };
    if (this.#parents.length >= this.#scope.statesMax) this.#isCut = true;
    if (this.#isCut || !this.#seen.add(stateKey(after))) return;
    this.#parents.push(world.number);
    this.#acts.push(this.#text(`${NAMES[node]}: ${this.#tell(act)}`));
    if (lives.some(({ role }) => role === 'leader')) this.#led += 1;
    if (this.#textOf(after.ledger).includes('command')) this.#committed += 1;
    next.push(after);
  }

  /** Returns the updated record of leaders and commits, or a description of the broken invariant. */
  #check(world: World, node: number): Pick<World, 'ledger' | 'leaders'> | { readonly broken: string } {
    const life = present(world.lives[node], 'a node has a life');
    const ledger = this.#textOf(world.ledger).split(' ').map(committedOf);
    let { leaders } = world;
    for (const other of world.lives) {
      if (other.node === node) continue;
      const broken = mismatch(life.written, other.written);
      if (broken !== undefined) return { broken: `I-3: ${NAMES[node]} and ${NAMES[other.node]} ${broken}` };
    }
    if (life.role === 'leader') {
      const claim = `${life.term}=${node}`;
      const known = this.#textOf(leaders).split(' ');
      const other = known.find((one) => one.startsWith(`${life.term}=`));
      if (other !== undefined && other !== claim) return { broken: `I-1: two nodes lead term ${life.term}` };
      if (other === undefined) {
        if (ledger.some(({ entry, term }, i) => term < life.term && life.written[i] !== entry))
          return { broken: `I-4: ${NAMES[node]} leads term ${life.term} and lacks what is committed` };
        leaders = this.#text(
          [...known, claim]
            .filter((one) => one !== '')
            .sort()
            .join(' '),
        );
      }
    }
    const known = life.written.slice(0, life.commitIndex);
    const common = Math.min(known.length, ledger.length);
    for (let i = 0; i < common; i++)
      if (known[i] !== ledger[i]?.entry)
        return { broken: `I-5: ${NAMES[node]} takes another entry ${i + 1} for committed` };
    if (known.length <= ledger.length) return { ledger: world.ledger, leaders };
    const ownTerm = `${life.term}.`;
    if (life.role === 'leader' && known.at(-1)?.startsWith(ownTerm) !== true)
      return { broken: `I-12: ${NAMES[node]} counts an entry of an older term as committed` };
    const holders = world.lives.filter(({ durable }) => known.every((entry, i) => durable[i] === entry));
    if (holders.length < QUORUM)
      return { broken: `I-13: entry ${known.length} is committed and on the disks of ${holders.length}` };
    const added = known.slice(ledger.length).map((entry) => `${entry}@${life.term}`);
    return { ledger: this.#text([this.#textOf(world.ledger), ...added].join(' ')), leaders };
  }

  /**
   * Returns whether a message can no longer have an effect, because its term is older than the one on the receiver's
   * disk, or because it responds to a role that the receiver no longer has in that term. Such messages are removed,
   * since each would double the number of subsequent states.
   */
  #isObsolete(id: number, receiver: NodeHistory): boolean {
    const { to, message } = present(this.#envelopes[id], 'a message has its envelope');
    if (to !== receiver.node || !(message.term < receiver.disk.hardState.term || isLateAnswer(message, receiver)))
      return false;
    const { life, sends } = this.#step(receiver, { kind: 'message', id });
    return life === receiver && sends.length === 0;
  }

  #step(before: NodeHistory, act: NodeAction): Step {
    const key = `${before.id} ${act.kind} ${act.kind === 'message' ? act.id : ''}`;
    const known = this.#steps.get(key);
    if (known !== undefined) return known;
    const { node, disk } = before;
    const step =
      act.kind === 'crash'
        ? this.#replay(node, disk, [{ kind: 'start' }])
        : this.#replay(node, before.born, [...before.acts, act]);
    this.#steps.set(key, step);
    return step;
  }

  /** Replays a history. Only the messages from its last action count as sent. */
  #replay(node: number, born: Disk, acts: readonly NodeAction[]): Step {
    const core = new Core({ node, disk: born, raft: this.#raft, hasSlowDisk: this.#scope.hasSlowDisks }, (id) =>
      present(this.#envelopes[id], 'a message has its envelope'),
    );
    for (const act of acts) core.act(act);
    const sends = core.sent.map(({ to, message }) => this.#envelope(node, to, message));
    const read = core.read();
    const life = this.#lives.get(read.fingerprint) ?? { ...read, id: this.#lives.size, node, born, acts };
    this.#lives.set(read.fingerprint, life);
    return { life, sends };
  }

  #envelope(from: number, to: MemberId, message: RaftMessage): number {
    const target = MEMBERS.indexOf(to);
    const key = `${from} ${target} ${Buffer.from(encodeRaftMessage(message)).toString('latin1')}`;
    const known = this.#envelopeIds.get(key);
    if (known !== undefined) return known;
    const name = `${message.kind} of term ${message.term} from ${NAMES[from]}`;
    const id = this.#envelopes.push({ from, to: target, message, name }) - 1;
    this.#envelopeIds.set(key, id);
    return id;
  }

  #text(text: string): number {
    const known = this.#textIds.get(text);
    if (known !== undefined) return known;
    const id = this.#texts.push(text) - 1;
    this.#textIds.set(text, id);
    return id;
  }

  #textOf(id: number): string {
    return present(this.#texts[id], 'a text that was kept');
  }

  #tell(act: NodeAction): string {
    return act.kind === 'message' ? `takes ${this.#envelopes[act.id]?.name}` : act.kind;
  }

  #violation(world: World, node: number, act: NodeAction, broken: string): Violation {
    const way = [`${NAMES[node]}: ${this.#tell(act)}`];
    for (let at = world.number; at > 0; at = this.#parents[at] as number)
      way.push(this.#textOf(this.#acts[at] as number));
    return new Violation([`${broken}, after ${way.length} steps:`, ...way.reverse()].join('\n  '));
  }
}

function isLateAnswer(message: RaftMessage, { role, term }: NodeHistory): boolean {
  switch (message.kind) {
    case 'preVoteResp':
      return message.nextTerm <= term;
    case 'voteResp':
      return message.term <= term && role !== 'candidate';
    case 'appendOk':
    case 'appendRejected':
    case 'heartbeatResp':
      return message.term <= term;
    default:
      return false;
  }
}

function committedOf(text: string): { readonly entry: string; readonly term: number } {
  const at = text.lastIndexOf('@');
  return { entry: text.slice(0, at), term: Number(text.slice(at + 1)) };
}

/** I-3: if two logs have an entry with the same index and term, all preceding entries are identical. */
function mismatch(one: readonly string[], other: readonly string[]): string | undefined {
  let isEqual = false;
  for (let i = Math.min(one.length, other.length) - 1; i >= 0; i--) {
    const a = one[i] as string;
    const b = other[i] as string;
    const isSameTerm = a.slice(0, a.indexOf('.')) === b.slice(0, b.indexOf('.'));
    if (a !== b && (isEqual || isSameTerm)) return `hold different entries at ${i + 1}`;
    isEqual ||= a === b;
  }
  return undefined;
}

/** Returns a key that uniquely identifies a state. */
function stateKey({ lives, bag, ledger, leaders, left, crashesLeft }: World): number[] {
  const spent = ((left.timeouts * 16 + left.heartbeats) * 16 + left.proposals) * 16 + crashesLeft;
  return [...lives.map(({ id }) => id), ledger, leaders, spent, ...bag];
}
