/**
 * Matches the regular expressions in query filters, which use Go's RE2 syntax. The patterns come from peers and run on
 * every node, so matching never backtracks and takes time linear in the length of the text (Thompson 1968: simulate all
 * states of the automaton in parallel). That time is still the product of the two lengths, so all work is charged to a
 * {@link MatchBudget}. See serf-wire.md 13.6.
 */
import { unreachable } from './assert.ts';
import { isWord, parsePattern, type PatternNode, type PatternSet } from './pattern-syntax.ts';

/** The maximum length of a pattern, in UTF-16 code units. */
export const PATTERN_LENGTH_MAX = 256;
/** The maximum number of tag filters in a request or query, each of which is compiled and matched without a pause. */
export const TAG_FILTERS_MAX = 64;
/**
 * The maximum number of instructions that a pattern may compile to. The limit is needed because nested repetitions
 * multiply the program size.
 */
const PROGRAM_LENGTH_MAX = 1_000;

/** The steps that one request's filters may take. A step advances one state over one character. */
export const MATCH_STEPS_MAX = 4_000_000;
/** The cost of compiling one node of a pattern, and of testing a character against one character of the pattern. */
const SLOW_STEPS = 16;

/** Thrown when a {@link MatchBudget} is exhausted. Whether the filter matches is then unknown. */
export class FilterTooCostlyError extends Error {
  constructor() {
    super("the filter takes too long to match against the members' names and tags: use a simpler regular expression");
  }
}

/** Limits the work of all the patterns that share it. */
export class MatchBudget {
  #left: number;

  constructor(steps: number = MATCH_STEPS_MAX) {
    this.#left = steps;
  }

  get left(): number {
    return Math.max(0, this.#left);
  }

  spend(steps: number): void {
    this.#left -= steps;
    if (this.#left < 0) throw new FilterTooCostlyError();
  }
}

type Instruction =
  | { readonly op: 'set'; readonly set: PatternSet }
  | { readonly op: 'split'; readonly first: number; second: number }
  | { readonly op: 'jump'; to: number }
  | { readonly op: 'assert'; readonly at: 'start' | 'end' | 'lineStart' | 'lineEnd' | 'boundary' | 'notBoundary' }
  | { readonly op: 'match' };

/**
 * Returns a function that tests whether the pattern matches anywhere in a string, or undefined if the pattern is
 * invalid or unsupported. Both throw {@link FilterTooCostlyError} once `budget` is exhausted.
 */
export function compilePattern(source: string, budget: MatchBudget): ((text: string) => boolean) | undefined {
  if (source.length > PATTERN_LENGTH_MAX) return undefined;
  const tree = parsePattern(source);
  if (tree === undefined) return undefined;
  const program: Instruction[] = [];
  if (!emit(tree, program, budget)) return undefined;
  program.push({ op: 'match' });
  const matcher = new Matcher(program, source.length * SLOW_STEPS, budget);
  return (text) => matcher.isMatch(text);
}

/** Appends the instructions for `node`. Returns false if the program becomes too long. */
function emit(node: PatternNode, program: Instruction[], budget: MatchBudget): boolean {
  if (program.length > PROGRAM_LENGTH_MAX) return false;
  budget.spend(SLOW_STEPS);
  switch (node.kind) {
    case 'set':
      program.push({ op: 'set', set: node.set });
      return true;
    case 'assert':
      program.push({ op: 'assert', at: node.at });
      return true;
    case 'sequence':
      return node.parts.every((part) => emit(part, program, budget));
    case 'choice':
      return emitChoice(node.options, program, budget);
    case 'repeat':
      return emitRepeat(node, program, budget);
    default:
      return unreachable(node);
  }
}

function emitChoice(options: readonly PatternNode[], program: Instruction[], budget: MatchBudget): boolean {
  const exits: { to: number }[] = [];
  for (const [i, option] of options.entries()) {
    if (i === options.length - 1) {
      if (!emit(option, program, budget)) return false;
      break;
    }
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    program.push(split);
    if (!emit(option, program, budget)) return false;
    const exit = { op: 'jump' as const, to: 0 };
    program.push(exit);
    exits.push(exit);
    split.second = program.length;
  }
  for (const exit of exits) exit.to = program.length;
  return true;
}

function emitRepeat(
  node: PatternNode & { readonly kind: 'repeat' },
  program: Instruction[],
  budget: MatchBudget,
): boolean {
  const before = program.length;
  for (let i = 0; i < node.least; i++) {
    if (!emit(node.body, program, budget)) return false;
    // Compile an empty body only once. Otherwise, it could be repeated a billion times without reaching the size limit.
    if (program.length === before) break;
  }
  if (node.most === Number.POSITIVE_INFINITY) {
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    const back = program.length;
    program.push(split);
    if (!emit(node.body, program, budget)) return false;
    program.push({ op: 'jump', to: back });
    split.second = program.length;
    return true;
  }
  const skips: { second: number }[] = [];
  for (let i = node.least; i < node.most; i++) {
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    program.push(split);
    skips.push(split);
    if (!emit(node.body, program, budget)) return false;
  }
  for (const skip of skips) skip.second = program.length;
  return true;
}

/** Stands for the character before the start or after the end of the text. */
const NONE = -1;
const NEWLINE = 0x0a;

class Matcher {
  readonly #program: readonly Instruction[];
  readonly #budget: MatchBudget;
  /** The distinct character sets, and for each instruction the index of its set. */
  readonly #sets: readonly PatternSet[];
  readonly #setOf: readonly number[];
  /** For each character seen so far, the sets that contain it. A set can be as slow to test as the pattern is long. */
  readonly #memberships: Map<number, readonly boolean[]> = new Map();
  readonly #membershipSteps: number;
  /** The round in which each state was last reached. Each position of each text has its own round. */
  readonly #reachedIn: Int32Array;
  #round = 0;
  /** Whether a match can start only at the start of the text. */
  readonly #isAnchored: boolean;

  constructor(program: readonly Instruction[], membershipSteps: number, budget: MatchBudget) {
    const sets = [...new Set(program.flatMap((one) => (one.op === 'set' ? [one.set] : [])))];
    const [first] = program;
    this.#program = program;
    this.#budget = budget;
    this.#sets = sets;
    this.#setOf = program.map((one) => (one.op === 'set' ? sets.indexOf(one.set) : NONE));
    this.#membershipSteps = membershipSteps;
    this.#reachedIn = new Int32Array(program.length);
    this.#isAnchored = first?.op === 'assert' && first.at === 'start';
  }

  isMatch(text: string): boolean {
    let states: number[] = [];
    for (let at = 0, previous = NONE; ;) {
      const character = text.codePointAt(at) ?? NONE;
      // Unless the pattern is anchored, a new attempt starts at every position.
      if (at === 0 || !this.#isAnchored) states.push(0);
      const next = this.#advance(states, previous, character);
      if (next === undefined) return true;
      if (character === NONE || (this.#isAnchored && next.length === 0)) return false;
      states = next;
      previous = character;
      at += character > 0xffff ? 2 : 1;
    }
  }

  /** Empties `pending`, and returns the states after `character`, or undefined if a match ends before it. */
  #advance(pending: number[], previous: number, character: number): number[] | undefined {
    const isInSet = this.#membershipOf(character);
    const round = ++this.#round;
    const next: number[] = [];
    let steps = 0;
    let isComplete = false;
    for (let state = pending.pop(); state !== undefined && !isComplete; state = pending.pop()) {
      steps += 1;
      if (this.#reachedIn[state] === round) continue;
      this.#reachedIn[state] = round;
      const instruction = this.#program[state] as Instruction;
      if (instruction.op === 'set') {
        if (isInSet[this.#setOf[state] as number] === true) next.push(state + 1);
      } else if (instruction.op === 'jump') pending.push(instruction.to);
      else if (instruction.op === 'split') pending.push(instruction.second, instruction.first);
      else if (instruction.op === 'match') isComplete = true;
      else if (holds(instruction.at, previous, character)) pending.push(state + 1);
    }
    this.#budget.spend(steps + 1);
    return isComplete ? undefined : next;
  }

  #membershipOf(character: number): readonly boolean[] {
    const known = this.#memberships.get(character);
    if (known !== undefined) return known;
    this.#budget.spend(this.#membershipSteps);
    const membership = this.#sets.map((set) => character !== NONE && set(character));
    this.#memberships.set(character, membership);
    return membership;
  }
}

function holds(assertion: (Instruction & { op: 'assert' })['at'], previous: number, character: number): boolean {
  switch (assertion) {
    case 'start':
      return previous === NONE;
    case 'end':
      return character === NONE;
    case 'lineStart':
      return previous === NONE || previous === NEWLINE;
    case 'lineEnd':
      return character === NONE || character === NEWLINE;
    case 'boundary':
      return isWord(previous) !== isWord(character);
    case 'notBoundary':
      return isWord(previous) === isWord(character);
    default:
      return unreachable(assertion);
  }
}
