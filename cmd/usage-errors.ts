/** Adapts Commander's error messages for both programs. */

/** Removes extra arguments and the value of an unknown option, because they may be keys, tokens or passwords. */
export function withoutArguments(message: string): string {
  return message
    .replace(/^(error: too many arguments.*? but got \d+):.*/s, '$1.\n')
    .replace(/^(error: unknown option '--[^=']*)=.*'/s, "$1'");
}
