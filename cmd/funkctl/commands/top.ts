/**
 * `funkctl top`: shows the console's overview in a terminal until the user presses Ctrl-C or q. If stdout is not a
 * terminal, it prints the current state once.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { diagnoseCluster } from '../../../src/model/health/verdict.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson } from '../output.ts';
import { TopState } from '../top-screen.ts';

/** The redraw interval. Periodic redraws keep the displayed ages up to date even when nothing changes. */
const DRAW_MS = 1_000;
/** The delay between a change and the redraw, so that a burst of changes is drawn once. */
const DRAW_DEBOUNCE_MS = 100;
const RECONNECT_DELAY_MS = 500;
/** Escape sequences that switch to the alternate screen and hide the cursor, and then restore both. */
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
      state.applyChange(change, Date.now());
      if (change.kind === 'synced') return;
    }
  });
  const facts = state.facts(Date.now());
  if (options.json) return printJson(facts === undefined ? {} : { findings: diagnoseCluster(facts), facts });
  // The lines are already escaped and may contain color codes.
  process.stdout.write(`${state.lines(Date.now(), { rows: Number.POSITIVE_INFINITY, columns: 100 }).join('\n')}\n`);
}

class TopScreen {
  readonly #options: GlobalOptions;
  readonly #state: TopState = new TopState();
  readonly #aborter: AbortController = new AbortController();
  #problem: string | undefined;
  #drawTimer: NodeJS.Timeout | undefined;

  constructor(options: GlobalOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const end = (): void => this.#aborter.abort();
    const onKey = (key: Buffer): void => {
      // In raw mode, the terminal does not turn Ctrl-C into a signal.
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
      clearTimeout(this.#drawTimer);
      process.stdout.off('resize', redraw);
      if (process.stdin.isTTY) process.stdin.setRawMode(false).off('data', onKey).pause();
      process.stdout.write(END_SCREEN);
      process.off('SIGINT', end).off('SIGTERM', end);
    }
  }

  /** Watches the cluster, and switches to another node when the current one becomes unavailable. */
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
        // Other nodes are not known until the initial state has arrived, so there is nothing to fall back to.
        if (this.#state.facts(Date.now()) === undefined) throw error;
        this.#problem = errorMessage(error);
      }
      this.#draw();
      await sleep(RECONNECT_DELAY_MS, undefined, { signal }).catch(() => undefined); // The wait was aborted.
    }
  }

  async #watch(options: GlobalOptions, onAnswer: () => void): Promise<void> {
    await withNode(options, async (client) => {
      this.#state.begin();
      for await (const change of client.watch({ signal: this.#aborter.signal })) {
        onAnswer();
        this.#problem = undefined;
        this.#state.applyChange(change, Date.now());
        this.#drawTimer ??= setTimeout(() => this.#draw(), DRAW_DEBOUNCE_MS);
      }
    });
  }

  #draw(): void {
    clearTimeout(this.#drawTimer);
    this.#drawTimer = undefined;
    const { rows = 24, columns = 80 } = process.stdout;
    const lines = this.#state.lines(Date.now(), { rows, columns }, this.#problem).slice(0, rows - 1);
    // Overwrite the old lines one by one, because clearing the screen first would cause flicker.
    process.stdout.write(`${HOME}${lines.map((line) => `${line}${CLEAR_LINE}`).join('\r\n')}${CLEAR_BELOW}`);
  }
}
