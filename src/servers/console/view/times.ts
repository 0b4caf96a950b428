/** Formats times and numbers for display. */
import { formatDuration } from '../../../model/text/durations.ts';

/** Formats the time until something expires: `in 89d 23h`, or `expired`. */
export function formatExpiry(leftMs: number): string {
  return leftMs > 0 ? `in ${formatDuration(leftMs)}` : 'expired';
}

/**
 * Formats a number with comma separators (`10,000`) regardless of the browser's locale, because the page is in English.
 */
export function countText(count: number): string {
  // Avoid `Intl`, because loading its locale data would delay the first paint.
  return String(count).replace(/(?<!\..*)\B(?=(?:\d{3})+(?:\.|$))/g, ',');
}

export function msText(ms: number): string {
  return `${ms < 10 ? ms.toFixed(1) : countText(Math.round(ms))} ms`;
}

/** Formats a time of day, such as `14:05:09`, in the user's time zone. */
export function clockText(at: number): string {
  const date = new Date(at);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => String(part).padStart(2, '0')).join(':');
}

/** Returns true if both times fall on the same day in the user's time zone. */
export function isSameDay(a: number, b: number): boolean {
  return new Date(a).setHours(0, 0, 0, 0) === new Date(b).setHours(0, 0, 0, 0);
}

/** Formats a date, such as `Mon, March 3`, in the user's time zone. The year is added unless it is the current one. */
export function dayText(at: number): string {
  const date = new Date(at);
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric';
  return date.toLocaleDateString('en-US', { weekday: 'short', day: 'numeric', month: 'long', year });
}
