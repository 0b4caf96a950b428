/**
 * Uses V8's coverage counters to report which code blocks in the cores have run since the last query. It must be
 * started before the cores are loaded.
 */
import { Session } from 'node:inspector/promises';

export interface BlockRange {
  readonly startOffset: number;
  readonly endOffset: number;
  readonly count: number;
}

export interface ScriptCoverage {
  /** The path relative to `dist/`. */
  readonly path: string;
  /**
   * The first range of each function covers the whole function. The others are blocks whose count differs from that of
   * the enclosing code.
   */
  readonly functions: readonly { readonly functionName: string; readonly ranges: readonly BlockRange[] }[];
}

const BUILT: string = new URL('../../..', import.meta.url).href;
const CORES: readonly string[] = ['src/core/', 'src/servers/discovery/'];

export class BlockCoverage {
  readonly #session: Session = new Session();
  readonly #prefixes: readonly string[];

  /** Covers the files whose paths start with one of `prefixes`. */
  constructor(prefixes: readonly string[] = CORES) {
    this.#prefixes = prefixes;
  }

  async begin(): Promise<void> {
    this.#session.connect();
    await this.#session.post('Profiler.enable');
    await this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  }

  end(): void {
    this.#session.disconnect();
  }

  /** Returns the coverage and resets the counters. */
  async take(): Promise<ScriptCoverage[]> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage');
    return result
      .filter(({ url }) => this.#prefixes.some((prefix) => url.startsWith(BUILT + prefix)))
      .map(({ url, functions }) => ({ path: url.slice(BUILT.length), functions }));
  }
}
