/**
 * A browser opens at most six connections to a node, and all its tabs share them. Only a visible tab may therefore keep
 * its stream open, or poll.
 */

/**
 * Runs `work` whenever the tab is visible, and aborts its signal when the tab is hidden. Returns a function that ends
 * this.
 */
export function whileVisible(work: (signal: AbortSignal) => void): () => void {
  let running: AbortController | undefined;
  const restart = (): void => {
    running?.abort();
    running = document.hidden ? undefined : new AbortController();
    if (running !== undefined) work(running.signal);
  };
  document.addEventListener('visibilitychange', restart);
  restart();
  return () => {
    document.removeEventListener('visibilitychange', restart);
    running?.abort();
  };
}
