/**
 * Runs mutants against the files that `npm test` runs for a part. Unlike a core's step tests, these use sockets, hooks
 * and mocks, so each file runs under the real `node:test`, in a new process for each mutant.
 */
import { spawn } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../source-tree.ts';
import { stagesOf } from '../test-files.ts';
import type { MutantList } from './mutant-list.ts';
import { SWITCH } from './switches.ts';
import type { Verdict } from './trials.ts';

/** A file is considered hung if it takes this many times as long as without a mutant. */
const TIMEOUT_FACTOR = 6;
const TIMEOUT_MIN_MS = 30_000;
const FIRST_TIMEOUT_MS = 300_000;

export class QuickTrials {
  readonly #root: string = tempDir('mutants');
  readonly #files: readonly string[];
  readonly #stopped: AbortController = new AbortController();

  /** `directory` is relative to both `src/` and `test/`. */
  constructor(directory: string, { switched }: MutantList) {
    const quick = stagesOf('quick').flatMap(({ files }) => files);
    this.#files = quick.filter((name) => name.startsWith(`test/${directory}/`));
    for (const name of readdirSync(ROOT)) if (name !== 'dist') symlinkSync(join(ROOT, name), join(this.#root, name));
    const filter = (path: string): boolean => !/\.(?:d\.ts|map)$/.test(path);
    cpSync(join(ROOT, 'dist'), join(this.#root, 'dist'), { recursive: true, filter });
    for (const [file, text] of switched) writeFileSync(join(this.#root, 'dist', file), text);
  }

  async run(numbers: readonly number[], onVerdict: (number: number, verdict: Verdict) => void): Promise<void> {
    const baselines = await this.#rehearse();
    for (const number of numbers) {
      const reaching = baselines.filter(({ reached }) => reached.includes(number));
      const why = reaching.length > 0 ? 'all' : 'no quick test reaches it';
      let verdict: Verdict = { isKilled: false, layer: 'quick', by: '', why };
      for (const { file, tookMs } of reaching) {
        const timeoutMs = Math.max(TIMEOUT_MIN_MS, Math.ceil(TIMEOUT_FACTOR * tookMs));
        const failure = await this.#runFile(file, `globalThis.${SWITCH} = (n) => n === ${number};`, timeoutMs);
        if (failure === undefined) continue;
        verdict = { isKilled: true, layer: 'quick', by: file, why: failure };
        break;
      }
      onVerdict(number, verdict);
    }
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Runs each file without a mutant, and returns the mutants that it reaches. The fastest file comes first. */
  async #rehearse(): Promise<{ file: string; tookMs: number; reached: number[] }[]> {
    const notes = join(this.#root, 'reached.json');
    const recorder = `import { writeFileSync } from 'node:fs';
      const reached = new Set();
      globalThis.${SWITCH} = (n) => void reached.add(n);
      process.on('exit', () => writeFileSync(${JSON.stringify(notes)}, JSON.stringify([...reached])));`;
    const baselines = [];
    for (const file of this.#files) {
      const startedAt = performance.now();
      const failure = await this.#runFile(file, recorder, FIRST_TIMEOUT_MS);
      if (failure !== undefined) throw new Error(`${file} fails even without a mutant: ${failure}`);
      const reached = JSON.parse(readFileSync(notes, 'utf8')) as number[];
      baselines.push({ file, tookMs: performance.now() - startedAt, reached });
    }
    return baselines.sort((a, b) => a.tookMs - b.tookMs);
  }

  /** Runs `prelude` and then the file. Stops at the first failure, and returns it. */
  async #runFile(file: string, prelude: string, timeout: number): Promise<string | undefined> {
    const program = join(this.#root, 'dist', file.replace(/\.ts$/, '.js'));
    const args = ['--test-reporter=tap', `--import=data:text/javascript,${encodeURIComponent(prelude)}`, program];
    const home = join(this.#root, 'home');
    const child = spawn(process.execPath, args, {
      env: { ...process.env, XDG_CONFIG_HOME: home, XDG_STATE_HOME: home },
      stdio: ['ignore', 'pipe', 'ignore'],
      signal: this.#stopped.signal,
      killSignal: 'SIGKILL',
      timeout,
    });
    let failure: string | undefined;
    createInterface({ input: child.stdout }).on('line', (line) => {
      failure ??= /^ *not ok \d+ - (.*)/.exec(line)?.[1];
      if (failure !== undefined) child.kill('SIGKILL');
    });
    const code = await new Promise((resolve, reject) => child.on('close', resolve).on('error', reject));
    return failure ?? (code === 0 ? undefined : child.killed ? 'it hangs' : 'the process failed');
  }
}
