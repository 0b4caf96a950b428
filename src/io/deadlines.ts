/** gRPC deadlines. They are wall-clock times, and Infinity means that there is no deadline. */

/** Returns the deadline that is `ms` from now. */
export function deadlineIn(ms: number): Date {
  return new Date(Date.now() + ms);
}

/** Returns the milliseconds until a deadline: 0 if it has passed, and Infinity if there is none. */
export function remainingMsUntil(deadline: Date | number): number {
  return Math.max(0, Number(deadline) - Date.now());
}

/** Returns the earlier of two deadlines. Infinity means no deadline. */
export function earlierDeadline(a: Date | number, b: Date): Date {
  return Number(a) < b.getTime() ? new Date(a) : b;
}
