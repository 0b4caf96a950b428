/**
 * Compares the clock of this machine with those of other nodes, by the date that their HTTP servers tell everybody: certificates and tokens begin and end by
 * clocks, and nobody looks at them before something is refused.
 */
import { request } from 'node:https';
import type { NodeHandle } from '../api/node-handle.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import type { Logger } from '../model/ports/logger.ts';
import { TAG_EP_HTTP } from '../model/tags.ts';
import { formatDuration } from '../model/text/durations.ts';

/** The first time, when the others are known; then once an hour. */
const FIRST_MS = 10_000;
const EVERY_MS = 3_600_000;
const ASKED_MAX = 5;
const ANSWER_MS = 5_000;
/** Smaller differences do no harm. */
const TOLERANCE_MS = 60_000;

export interface ClockCheckOptions {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly logger: Logger;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  readonly firstMs?: number;
}

/** Returns the function that ends this. */
export function checkClock(options: ClockCheckOptions): () => void {
  let logged = '';
  const look = async (): Promise<void> => {
    const text = (await differenceText(options)) ?? '';
    if (text !== '' && text !== logged) options.logger.log('warn', 'security', { text });
    logged = text;
  };
  const again = (afterMs: number): NodeJS.Timeout =>
    setTimeout(() => {
      timer = again(EVERY_MS);
      void look();
    }, afterMs).unref();
  let timer = again(options.firstMs ?? FIRST_MS);
  return () => clearTimeout(timer);
}

/** Undefined when most of the others have the same time. */
async function differenceText({ handle, now }: ClockCheckOptions): Promise<string | undefined> {
  const { id, members } = handle.view();
  const others = members.filter(({ name, status }) => name !== id && status === 'alive').slice(0, ASKED_MAX);
  const told = await Promise.all(
    others.map(async ({ name, tags }) => {
      const at = parseEndpoint(tags.get(TAG_EP_HTTP) ?? '');
      const theirs = at && (await dateAt(at));
      return theirs === undefined ? undefined : { name, aheadMs: theirs - now() };
    }),
  );
  const answers = told.filter((one) => one !== undefined).sort((a, b) => a.aheadMs - b.aheadMs);
  const middle = answers[Math.floor(answers.length / 2)]?.aheadMs ?? 0;
  const differing = answers.filter(({ aheadMs }) => Math.abs(aheadMs - middle) < TOLERANCE_MS);
  if (Math.abs(middle) <= TOLERANCE_MS || differing.length * 2 <= answers.length) return undefined;
  const names = differing
    .map(({ name }) => name)
    .sort()
    .join(', ');
  return (
    `${clockText(middle)} the clock of ${names}: correct the wrong one, because ` +
    'the validity of certificates and tokens depends on the time'
  );
}

/** `aheadMs`: how far the other clock is ahead. */
export function clockText(aheadMs: number): string {
  const offset = formatDuration(Math.round(Math.abs(aheadMs) / 60_000) * 60_000);
  return `this machine's clock is ${offset} ${aheadMs > 0 ? 'behind' : 'ahead of'}`;
}

/** Undefined without an answer. Its certificate may not be valid by this very clock, and nothing is told to it. */
function dateAt({ host, port }: Endpoint): Promise<number | undefined> {
  return new Promise((resolve) => {
    const options = { host, port, method: 'HEAD', path: '/healthz', agent: false, rejectUnauthorized: false };
    const asked = request({ ...options, servername: 'funknode', timeout: ANSWER_MS }, (answer) => {
      answer.resume();
      const date = Date.parse(answer.headers.date ?? '');
      resolve(Number.isNaN(date) ? undefined : date);
    });
    asked.on('timeout', () => asked.destroy());
    asked.on('error', () => resolve(undefined)).end();
  });
}
