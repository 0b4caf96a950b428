/** A hook that fetches data for a view from the node, and polls while the page is visible. */
import { useEffect, useState } from 'preact/hooks';

export interface Asked<Answer> {
  readonly answer: Answer | undefined;
  readonly problem: string | undefined;
  readonly again: () => void;
}

interface AskedOptions {
  /** The request is repeated whenever one of these values changes. */
  readonly inputs: readonly unknown[];
  /** The polling interval. 0 disables polling. */
  readonly everyMs: number;
}

export function useAsked<Answer>(question: () => Promise<Answer>, { inputs, everyMs }: AskedOptions): Asked<Answer> {
  const [answer, setAnswer] = useState<Answer>();
  const [problem, setProblem] = useState<string>();
  const [round, setRound] = useState(0);
  useEffect(() => {
    let isOver = false;
    const askNow = (): void => {
      if (document.hidden) return;
      question().then(
        (found) => {
          if (isOver) return;
          setAnswer(() => found);
          setProblem(undefined);
        },
        (error: Error) => isOver || setProblem(error.message),
      );
    };
    askNow();
    const timer = everyMs === 0 ? undefined : setInterval(askNow, everyMs);
    document.addEventListener('visibilitychange', askNow);
    return () => {
      isOver = true;
      clearInterval(timer);
      document.removeEventListener('visibilitychange', askNow);
    };
  }, [...inputs, round, everyMs]);
  return { answer, problem, again: () => setRound((old) => old + 1) };
}
