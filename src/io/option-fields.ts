/** Checks an options object, and rejects options that do not exist. */
import { type ArgumentChecks, type Check, fields, InvalidArgumentError, isObject } from '../base/arguments.ts';
import { closestName, splitWords } from '../base/closest-name.ts';
import { printable } from '../model/text/printed-text.ts';

const SHOWN_CHARS_MAX = 100;

/** The names that BullMQ, node-cron and Redis lock libraries use for the same options. */
const FOREIGN_NAMES: ReadonlyMap<string, string> = new Map([
  ['tz', 'timezone'],
  ['retries', 'maxAttempts'],
  ['backoff', 'retryDelayMs'],
  ['interval', 'everyMs'],
  ['prefix', 'namespace'],
  ['username', 'user'],
]);
/** These words do not tell options apart. */
const FILLERS: readonly string[] = ['ms', 'on', 'max', 'is'];

/** Like `fields`, but rejects every other field. `unchecked` lists the options that need no check. */
export function optionFields(checks: ArgumentChecks, unchecked: readonly string[] = []): Check {
  const check = fields(checks);
  const known = new Set([...Object.keys(checks), ...unchecked]);
  return (value, name) => {
    // This comes first, because a misspelled name explains why a required option is missing.
    if (isObject(value))
      for (const key of Object.keys(value)) {
        // An instance of a class, such as one that implements hooks, has fields of its own.
        if (known.has(key) || value[key] === undefined || !isPlain(value)) continue;
        throw unknownOption(name, key, [...known]);
      }
    check(value, name);
  };
}

export function unknownOption(name: string, key: string, known: readonly string[]): InvalidArgumentError {
  const shown = printable(key.slice(0, SHOWN_CHARS_MAX));
  const likely = findLikelyOption(shown, known);
  const advice = likely === undefined ? `the options are ${known.join(', ')}` : `did you mean ${likely}?`;
  return new InvalidArgumentError(`${name}.${shown} is unknown; ${advice}`);
}

function findLikelyOption(given: string, known: readonly string[]): string | undefined {
  const words = splitWords(given).filter((word) => !FILLERS.includes(word));
  return (
    known.find((name) => name === FOREIGN_NAMES.get(given)) ??
    closestName(given, known) ??
    closestName(`${given}Ms`, known) ??
    known.find((name) => splitWords(name).some((word) => words.includes(word)))
  );
}

/** It does not compare with `Object.prototype`, which differs between Jest's contexts. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
