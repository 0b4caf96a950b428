/** The words with which a refusal says that it depends on a clock. */

const CLOCK_SHOWS = "'s clock, which shows ";

/** `now` is in Unix milliseconds. */
export function accordingToClock(owner: 'this machine' | 'the node', now: number): string {
  return `according to ${owner}${CLOCK_SHOWS}${new Date(now).toISOString()}`;
}

/** Returns true if an error message contains {@link accordingToClock}. */
export function reportsClock(message: string): boolean {
  return message.includes(CLOCK_SHOWS);
}
