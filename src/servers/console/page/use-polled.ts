/** A hook that fetches data for a view from the node, and polls while the page is visible. */
import { useEffect, useState } from 'preact/hooks';

export interface PolledResult<Result> {
  readonly response: Result | undefined;
  readonly problem: string | undefined;
  readonly again: () => void;
}

interface PollOptions {
  /** The request is repeated whenever one of these values changes. */
  readonly inputs: readonly unknown[];
  /** The polling interval. 0 disables polling. */
  readonly everyMs: number;
}

export function usePolled<Result>(load: () => Promise<Result>, { inputs, everyMs }: PollOptions): PolledResult<Result> {
  const [response, setResponse] = useState<Result>();
  const [problem, setProblem] = useState<string>();
  const [round, setRound] = useState(0);
  useEffect(() => {
    let isCancelled = false;
    const poll = (): void => {
      if (document.hidden) return;
      load().then(
        (found) => {
          if (isCancelled) return;
          setResponse(() => found);
          setProblem(undefined);
        },
        (error: Error) => isCancelled || setProblem(error.message),
      );
    };
    poll();
    const timer = everyMs === 0 ? undefined : setInterval(poll, everyMs);
    document.addEventListener('visibilitychange', poll);
    return () => {
      isCancelled = true;
      clearInterval(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, [...inputs, round, everyMs]);
  return { response, problem, again: () => setRound((old) => old + 1) };
}
