/**
 * Counts the seeds in which each code block in the cores ran. Every block is a coverage mark, so the code needs no
 * annotations (testing.md 2). V8 reports a block only if its count differs from that of the enclosing code, so counts
 * are kept per character, and block boundaries are where the count changes.
 */
import type { BlockRange, ScriptCoverage } from './block-coverage.ts';

/** A range of offsets in a compiled file. */
export interface Block {
  readonly path: string;
  readonly start: number;
  readonly end: number;
  readonly seeds: number;
}

class Script {
  readonly #seeds: Uint32Array;
  readonly #isRunning: Uint8Array;
  /** Flags the characters that are inside a function. Top-level code runs only once, when the file is loaded. */
  readonly #isMarked: Uint8Array;
  readonly #starts: Set<number> = new Set();
  readonly #ends: Set<number> = new Set();

  constructor(length: number) {
    this.#seeds = new Uint32Array(length);
    this.#isRunning = new Uint8Array(length);
    this.#isMarked = new Uint8Array(length);
  }

  /** Excludes the code that ran while the file was loading. */
  load({ functions }: ScriptCoverage): void {
    this.#paint(functions);
    for (const { ranges } of functions) {
      const whole = ranges[0] as BlockRange;
      if (whole.startOffset > 0) this.#isMarked.fill(1, whole.startOffset, whole.endOffset);
    }
    for (let at = 0; at < this.#isMarked.length; at++) if (this.#isRunning[at] === 1) this.#isMarked[at] = 0;
  }

  add({ functions }: ScriptCoverage): void {
    this.#paint(functions);
    for (let at = 0; at < this.#seeds.length; at++) (this.#seeds[at] as number) += this.#isRunning[at] as number;
  }

  blocks(path: string): Block[] {
    const edges = [...new Set([...this.#starts, ...this.#ends])].sort((a, b) => a - b);
    const blocks: Block[] = [];
    for (const [place, start] of edges.entries()) {
      const end = edges[place + 1];
      if (end === undefined || this.#isMarked[start] === 0) continue;
      const seeds = this.#seeds[start] as number;
      const before = blocks.at(-1);
      const isSame = before?.end === start && before.seeds === seeds;
      if (isSame) blocks[blocks.length - 1] = { path, start: before.start, end, seeds };
      // The code after an inner block belongs to the outer block.
      else if (this.#starts.has(start)) blocks.push({ path, start, end, seeds });
    }
    return blocks;
  }

  /** Flags the characters that ran. Inner functions and blocks are processed after those that enclose them. */
  #paint(functions: ScriptCoverage['functions']): void {
    this.#isRunning.fill(0);
    const begin = ({ ranges }: ScriptCoverage['functions'][number]): number => ranges[0]?.startOffset ?? 0;
    for (const { ranges } of functions.toSorted((a, b) => begin(a) - begin(b)))
      for (const { startOffset, endOffset, count } of ranges) {
        this.#isRunning.fill(count > 0 ? 1 : 0, startOffset, endOffset);
        this.#starts.add(startOffset);
        this.#ends.add(endOffset);
      }
  }
}

export class Marks {
  readonly #scripts: Map<string, Script> = new Map();
  seeds = 0;

  /** Registers the scripts that a process has loaded. Each process that runs seeds reports them once. */
  load(coverage: readonly ScriptCoverage[]): void {
    for (const script of coverage) {
      if (this.#scripts.has(script.path)) continue;
      const kept = new Script(Math.max(...script.functions.map(({ ranges }) => ranges[0]?.endOffset ?? 0)));
      kept.load(script);
      this.#scripts.set(script.path, kept);
    }
  }

  /** Adds the coverage of one seed. */
  add(coverage: readonly ScriptCoverage[]): void {
    this.seeds += 1;
    for (const script of coverage) this.#scripts.get(script.path)?.add(script);
  }

  blocks(): Block[] {
    return [...this.#scripts].flatMap(([path, script]) => script.blocks(path));
  }
}
