/**
 * The hook through which every view fetches data from the node. It decides how long a response stays valid, and
 * `LoadState` shows that to the user.
 */
import { useEffect, useState } from 'preact/hooks';
import { errorMessage } from '../../../model/text/error-text.ts';
import { DeniedError, NoResponseError } from './calls.ts';
import { usePageState } from './hooks.ts';
import { whileVisible } from './visibility.ts';

const LOAD_TIMEOUT_MS = 15_000;
/** A slow request, such as a search of a large store, is followed by a pause this many times as long. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 30_000;

interface Outcome<Result> {
  /** The latest response. It is kept while the node does not respond, but not if the node refuses the request. */
  readonly response: Result | undefined;
  /** The time at which the response arrived, on the page's clock. */
  readonly at: number;
  /** The reason why the latest request failed. */
  readonly problem: string | undefined;
}

export interface PolledResult<Result> extends Outcome<Result> {
  readonly everyMs: number;
  readonly again: () => void;
}

interface PollOptions {
  /** Identifies the data. When it changes, the previous response is discarded. */
  readonly subject?: string;
  /** The request is repeated when this value changes, and the previous response is shown in the meantime. */
  readonly refreshOn?: unknown;
  /** The polling interval. 0 disables polling. */
  readonly everyMs: number;
}

const PENDING: Outcome<never> = { response: undefined, at: 0, problem: undefined };

export function usePolled<Result>(
  load: (signal: AbortSignal) => Promise<Result>,
  { subject = '', refreshOn, everyMs }: PollOptions,
): PolledResult<Result> {
  const { refreshes } = usePageState();
  const [known, setKnown] = useState<Outcome<Result> & { readonly subject: string }>({ ...PENDING, subject });
  const [round, setRound] = useState(0);
  useEffect(() => {
    const poll = async (signal: AbortSignal): Promise<void> => {
      if (signal.aborted) return;
      const startedAt = performance.now();
      let pauseMs = everyMs;
      try {
        const response = await load(AbortSignal.any([signal, AbortSignal.timeout(LOAD_TIMEOUT_MS)]));
        const at = performance.now();
        if (!signal.aborted) setKnown({ subject, response, at, problem: undefined });
        pauseMs = Math.max(everyMs, Math.min(PAUSE_FACTOR * (at - startedAt), PAUSE_MS_MAX));
      } catch (error) {
        const keeps = (old: typeof known): boolean => error instanceof NoResponseError && old.subject === subject;
        if (!signal.aborted)
          setKnown((old) => ({ ...(keeps(old) ? old : PENDING), subject, problem: errorMessage(error) }));
        if (error instanceof DeniedError) return;
      }
      if (everyMs > 0) setTimeout(() => void poll(signal), pauseMs);
    };
    return whileVisible((signal) => void poll(signal));
  }, [subject, refreshOn, refreshes, round, everyMs]);
  return { ...(known.subject === subject ? known : PENDING), everyMs, again: () => setRound((old) => old + 1) };
}
