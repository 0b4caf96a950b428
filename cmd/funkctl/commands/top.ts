/** `funkctl top`: the first view of the console in a terminal, until Ctrl-C or q. Elsewhere it prints the present state once. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { findingsOf } from '../../../src/model/verdict.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson } from '../output.ts';
import { TopState } from '../top-screen.ts';

/** Ages go on while nothing changes. */
const DRAW_MS = 1_000;
/** Changes come in bursts. */
const DRAW_SOON_MS = 100;
const AGAIN_MS = 500;
/** Another screen, without a cursor; and back. */
const BEGIN_SCREEN = '\u001b[?1049h\u001b[?25l';
const END_SCREEN = '\u001b[?25h\u001b[?1049l';
const HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';

export async function showTop(options: GlobalOptions): Promise<void> {
  if (process.stdout.isTTY === true && !options.json) return await new TopScreen(options).run();
  const state = new TopState();
  await withNode(options, async (client) => {
    for await (const change of client.watch()) {
      state.take(change, Date.now());
      if (change.kind === 'synced') return;
    }
  });
  const facts = state.facts(Date.now());
  if (options.json) return printJson(facts === undefined ? {} : { findings: findingsOf(facts), facts });
  // The lines are escaped already, and may have colours.
  process.stdout.write(`${state.lines(Date.now(), { rows: Number.POSITIVE_INFINITY, columns: 100 }).join('\n')}\n`);
}

class TopScreen {
  readonly #options: GlobalOptions;
  readonly #state: TopState = new TopState();
  readonly #aborter: AbortController = new AbortController();
  #problem: string | undefined;
  #soon: NodeJS.Timeout | undefined;

  constructor(options: GlobalOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const end = (): void => this.#aborter.abort();
    const onKey = (key: Buffer): void => {
      // In this mode the terminal does not turn Ctrl-C into a signal.
      if (['q', '\u0003', '\u001b'].includes(key.toString())) end();
    };
    const redraw = (): void => this.#draw();
    process.once('SIGINT', end).once('SIGTERM', end);
    process.stdout.on('resize', redraw);
    if (process.stdin.isTTY) process.stdin.setRawMode(true).on('data', onKey);
    const timer = setInterval(redraw, DRAW_MS);
    process.stdout.write(BEGIN_SCREEN);
    try {
      redraw();
      await this.#follow();
    } finally {
      clearInterval(timer);
      clearTimeout(this.#soon);
      process.stdout.off('resize', redraw);
      if (process.stdin.isTTY) process.stdin.setRawMode(false).off('data', onKey).pause();
      process.stdout.write(END_SCREEN);
      process.off('SIGINT', end).off('SIGTERM', end);
    }
  }

  /** Goes on with another node when one is gone. */
  async #follow(): Promise<void> {
    const { signal } = this.#aborter;
    const given = this.#options;
    for (let tries = 0; !signal.aborted; tries++) {
      const others = this.#state.others;
      const endpoint = tries === 0 ? undefined : others[(tries - 1) % others.length];
      try {
        await this.#watch(endpoint === undefined ? given : { ...given, endpoint, timeoutMs: 2_000 }, () => {
          tries = 0;
        });
        this.#problem = 'the node closed the connection';
      } catch (error) {
        if (signal.aborted) return;
        // At the start there is no other node to ask.
        if (this.#state.facts(Date.now()) === undefined) throw error;
        this.#problem = errorMessage(error);
      }
      this.#draw();
      await sleep(AGAIN_MS, undefined, { signal }).catch(() => undefined); // ended meanwhile
    }
  }

  async #watch(options: GlobalOptions, onAnswer: () => void): Promise<void> {
    await withNode(options, async (client) => {
      this.#state.begin();
      for await (const change of client.watch({ signal: this.#aborter.signal })) {
        onAnswer();
        this.#problem = undefined;
        this.#state.take(change, Date.now());
        this.#soon ??= setTimeout(() => this.#draw(), DRAW_SOON_MS);
      }
    });
  }

  #draw(): void {
    clearTimeout(this.#soon);
    this.#soon = undefined;
    const { rows = 24, columns = 80 } = process.stdout;
    const lines = this.#state.lines(Date.now(), { rows, columns }, this.#problem).slice(0, rows - 1);
    // Line by line over the old ones: to clear the screen first would flicker.
    process.stdout.write(`${HOME}${lines.map((line) => `${line}${CLEAR_LINE}`).join('\r\n')}${CLEAR_BELOW}`);
  }
}
