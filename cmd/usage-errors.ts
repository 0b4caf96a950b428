/** Adapts Commander's error messages for both programs. */
import { unlessSecret } from '../src/base/secret-text.ts';

/** Removes extra arguments and the values of options, because they may be keys, tokens or passwords. */
export function withoutArguments(message: string): string {
  return message
    .replace(/^(error: too many arguments.*? but got \d+):.*/s, '$1.\n')
    .replace(/^(error: unknown option '-[^=']*)=.*'/s, "$1'")
    .replace(/^(error: option '--user [^']*' (?:argument|value)) '.*'(?=(?: from env '\w+')? is invalid)/s, '$1')
    .replace(/(?<=(?:unknown option|unknown command|argument|value) ').*?(?='(?:\s|$))/s, unlessSecret);
}
