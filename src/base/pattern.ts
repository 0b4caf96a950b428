/**
 * Matches the regular expressions in query filters, which use Go's RE2 syntax. The patterns come from peers and run on
 * every node, so matching never backtracks and takes time linear in the length of the text (Thompson 1968: simulate all
 * states of the automaton in parallel). A filter with an invalid or unsupported pattern does not match any node. See
 * serf-wire.md 13.6.
 */
import { unreachable } from './assert.ts';
import { parsePattern, type PatternNode, type PatternSet } from './pattern-syntax.ts';

/** The maximum length of a pattern, in UTF-16 code units. */
export const PATTERN_LENGTH_MAX = 256;
/** The maximum number of tag filters in a request or query, each of which is compiled and matched without a pause. */
export const TAG_FILTERS_MAX = 64;
/**
 * The maximum number of instructions that a pattern may compile to. The limit is needed because nested repetitions
 * multiply the program size.
 */
const PROGRAM_LENGTH_MAX = 1_000;

type Instruction =
  | { readonly op: 'set'; readonly set: PatternSet }
  | { readonly op: 'split'; readonly first: number; second: number }
  | { readonly op: 'jump'; to: number }
  | { readonly op: 'assert'; readonly at: 'start' | 'end' | 'lineStart' | 'lineEnd' | 'boundary' | 'notBoundary' }
  | { readonly op: 'match' };

/**
 * Returns a function that tests whether the pattern matches anywhere in a string, or undefined if the pattern is
 * invalid or unsupported.
 */
export function compilePattern(source: string): ((text: string) => boolean) | undefined {
  if (source.length > PATTERN_LENGTH_MAX) return undefined;
  const tree = parsePattern(source);
  if (tree === undefined) return undefined;
  const program: Instruction[] = [];
  if (!emit(tree, program)) return undefined;
  program.push({ op: 'match' });
  return (text) => isMatch(program, Array.from(text));
}

/** Appends the instructions for `node`. Returns false if the program becomes too long. */
function emit(node: PatternNode, program: Instruction[]): boolean {
  if (program.length > PROGRAM_LENGTH_MAX) return false;
  switch (node.kind) {
    case 'set':
      program.push({ op: 'set', set: node.set });
      return true;
    case 'assert':
      program.push({ op: 'assert', at: node.at });
      return true;
    case 'sequence':
      return node.parts.every((part) => emit(part, program));
    case 'choice':
      return emitChoice(node.options, program);
    case 'repeat':
      return emitRepeat(node, program);
    default:
      return unreachable(node);
  }
}

function emitChoice(options: readonly PatternNode[], program: Instruction[]): boolean {
  const exits: { to: number }[] = [];
  for (const [i, option] of options.entries()) {
    if (i === options.length - 1) {
      if (!emit(option, program)) return false;
      break;
    }
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    program.push(split);
    if (!emit(option, program)) return false;
    const exit = { op: 'jump' as const, to: 0 };
    program.push(exit);
    exits.push(exit);
    split.second = program.length;
  }
  for (const exit of exits) exit.to = program.length;
  return true;
}

function emitRepeat(node: PatternNode & { readonly kind: 'repeat' }, program: Instruction[]): boolean {
  const before = program.length;
  for (let i = 0; i < node.least; i++) {
    if (!emit(node.body, program)) return false;
    // Compile an empty body only once. Otherwise, it could be repeated a billion times without reaching the size limit.
    if (program.length === before) break;
  }
  if (node.most === Number.POSITIVE_INFINITY) {
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    const back = program.length;
    program.push(split);
    if (!emit(node.body, program)) return false;
    program.push({ op: 'jump', to: back });
    split.second = program.length;
    return true;
  }
  const skips: { second: number }[] = [];
  for (let i = node.least; i < node.most; i++) {
    const split = { op: 'split' as const, first: program.length + 1, second: 0 };
    program.push(split);
    skips.push(split);
    if (!emit(node.body, program)) return false;
  }
  for (const skip of skips) skip.second = program.length;
  return true;
}

function isMatch(program: readonly Instruction[], characters: readonly string[]): boolean {
  let states: number[] = [];
  // The search is unanchored, so a new attempt starts at every position.
  for (let at = 0; at <= characters.length; at++) {
    const reached = closure(program, [...states, 0], characters, at);
    if (reached === undefined) return true;
    const character = characters[at];
    if (character === undefined) return false;
    states = [];
    for (const state of reached) {
      const instruction = program[state];
      if (instruction?.op === 'set' && instruction.set(character.codePointAt(0) ?? 0)) states.push(state + 1);
    }
  }
  return false;
}

/**
 * Returns all character-consuming states that are reachable without consuming input, or undefined if the match is
 * complete.
 */
function closure(
  program: readonly Instruction[],
  from: readonly number[],
  characters: readonly string[],
  at: number,
): number[] | undefined {
  const seen = new Uint8Array(program.length);
  const reached: number[] = [];
  const pending = [...from];
  for (let state = pending.pop(); state !== undefined; state = pending.pop()) {
    if (seen[state] === 1) continue;
    seen[state] = 1;
    const instruction = program[state];
    if (instruction === undefined) continue;
    if (instruction.op === 'match') return undefined;
    if (instruction.op === 'set') reached.push(state);
    else if (instruction.op === 'jump') pending.push(instruction.to);
    else if (instruction.op === 'split') pending.push(instruction.second, instruction.first);
    else if (holds(instruction.at, characters, at)) pending.push(state + 1);
  }
  return reached;
}

function holds(assertion: (Instruction & { op: 'assert' })['at'], characters: readonly string[], at: number): boolean {
  switch (assertion) {
    case 'start':
      return at === 0;
    case 'end':
      return at === characters.length;
    case 'lineStart':
      return at === 0 || characters[at - 1] === '\n';
    case 'lineEnd':
      return at === characters.length || characters[at] === '\n';
    case 'boundary':
      return isWord(characters[at - 1]) !== isWord(characters[at]);
    case 'notBoundary':
      return isWord(characters[at - 1]) === isWord(characters[at]);
    default:
      return unreachable(assertion);
  }
}

function isWord(character: string | undefined): boolean {
  return character !== undefined && /^[0-9A-Za-z_]$/.test(character);
}
