/** Checks an options object, and warns about options that do not exist. Throwing would break released programs. */
import { type ArgumentChecks, type Check, fields } from '../base/arguments.ts';
import { closestName, splitWords } from '../base/closest-name.ts';

/** The maximum number of different warnings in one process. */
const WARNINGS_MAX = 100;
const reported: Set<string> = new Set();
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

/** Like `fields`, but warns once about each other field. `unchecked` lists the options that need no check. */
export function optionFields(checks: ArgumentChecks, unchecked: readonly string[] = []): Check {
  const check = fields(checks);
  const known = new Set([...Object.keys(checks), ...unchecked]);
  const list = [...known].join(', ');
  return (value, name) => {
    check(value, name);
    const options = value as Readonly<Record<string, unknown>>;
    for (const key of Object.keys(options)) {
      if (known.has(key) || reported.has(`${key} ${list}`) || reported.size >= WARNINGS_MAX) continue;
      // An instance of a class, such as one that implements hooks, has fields of its own.
      if (!isPlain(options) || options[key] === undefined) continue;
      reported.add(`${key} ${list}`);
      const shown = key.slice(0, SHOWN_CHARS_MAX);
      const likely = findLikelyOption(shown, [...known]);
      const advice = likely === undefined ? `the options are ${list}` : `did you mean ${likely}?`;
      process.emitWarning(`${name}.${shown} is unknown and has no effect; ${advice}`, {
        type: 'FunknodeWarning',
        /** A process warning: an option is unknown, and was ignored. */
        code: 'FUNK_UNKNOWN_OPTION',
      });
    }
  };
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
