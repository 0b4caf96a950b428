/** Adapts Commander's error messages for both programs. */

/** Removes the arguments that Commander lists when there are too many, because one may be a key, token or password. */
export function withoutArguments(message: string): string {
  return message.replace(/^(error: too many arguments.*? but got \d+):.*/s, '$1.\n');
}
