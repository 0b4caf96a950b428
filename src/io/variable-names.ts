/** Classifies environment variables by their names, so that a misspelled one is not taken for a missing one. */
import { closestName, splitWords } from '../base/closest-name.ts';

const PRODUCT = 'funknode';
/** The variables that Kubernetes sets for a Service whose name starts with `funknode`. */
const SERVICE_LINK = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_ADDR|_PORT|_PROTO)?$/;
const SERVICE_URL = /^(?:tcp|udp|sctp):\/\//;

export function isServiceLink(variable: string, value: string): boolean {
  return SERVICE_LINK.test(variable) || (variable.endsWith('_PORT') && SERVICE_URL.test(value));
}

/** Returns the words after a prefix such as `FUNKNODE_`, `funknode_`, `FUNKNOD_` or `FUNK_NODE_`, or else none. */
export function wordsAfterPrefix(variable: string): readonly string[] {
  const words = splitWords(variable.trim()).filter((word) => word !== '');
  const length = [1, 2].find((count) => resembles(words.slice(0, count).join(''), [PRODUCT]));
  return length === undefined ? [] : words.slice(length);
}

/** Returns true if the word is one of `known`, apart from typos. */
export function resembles(word: string, known: readonly string[]): boolean {
  // The cost of a comparison is quadratic, and no typo changes a length by more than two.
  const candidates = known.filter(({ length }) => Math.abs(length - word.length) <= 2);
  return closestName(word, candidates) !== undefined;
}
