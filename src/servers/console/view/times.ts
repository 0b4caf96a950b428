/** Times and numbers as people read them. */

export function ageText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

/** `1 h 59 min`: of what ends, the smaller part counts, too. */
export function leftText(ms: number): string {
  const minutes = Math.floor(Math.max(0, ms) / 60_000);
  if (minutes < 60 || minutes >= 2_880) return ageText(ms);
  return minutes % 60 === 0 ? `${minutes / 60} h` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** `10,000`, whatever the language of the browser: the page is in English. */
export function countText(count: number): string {
  // `Intl` would load its tables before the first paint.
  return String(count).replace(/(?<!\..*)\B(?=(?:\d{3})+(?:\.|$))/g, ',');
}

export function msText(ms: number): string {
  return `${ms < 10 ? ms.toFixed(1) : countText(Math.round(ms))} ms`;
}

/** `14:05:09`, in the time of the reader. */
export function clockText(at: number): string {
  const date = new Date(at);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => String(part).padStart(2, '0')).join(':');
}

/** In the time of the reader. */
export function isSameDay(a: number, b: number): boolean {
  return new Date(a).setHours(0, 0, 0, 0) === new Date(b).setHours(0, 0, 0, 0);
}

/** `Mon 3 March`, in the time of the reader. */
export function dayText(at: number): string {
  return new Date(at).toLocaleDateString('en-GB', { weekday: 'short', day: 'numeric', month: 'long' });
}
