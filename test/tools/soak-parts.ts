/** Divides the soak's files into parts, which can run on separate machines or at separate times. */
import { createHash } from 'node:crypto';

export interface Part {
  /** From 1 to `count`. */
  readonly number: number;
  readonly count: number;
}

export function parsePart(text: string): Part {
  const [number = 0, count = 0] = /^\d+\/\d+$/.test(text) ? text.split('/').map(Number) : [];
  if (number >= 1 && number <= count) return { number, count };
  throw new Error(`--part must be K/N with K from 1 to N, such as 2/4, but is "${text}"`);
}

/** A file's part depends only on its name, so adding a file cannot move another into a part that has already run. */
export function isInPart(name: string, { number, count }: Part): boolean {
  return createHash('sha256').update(name).digest().readUInt32BE() % count === number - 1;
}
