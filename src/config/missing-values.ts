/** Finds settings that are present but have no value. They never mean the default, which may be to run unsecured. */
import { isPlaceholder } from '../base/placeholders.ts';
import { isSecuritySetting } from './option-table.ts';
import type { OptionKey } from './option-types.ts';

/** A shell expands the variables in commands, and tags are the application's data. */
const MAY_HAVE_PLACEHOLDERS: readonly OptionKey[] = ['eventHandler', 'appCheck', 'tag'];
const ADVICE = 'set it, or omit the setting';

export function isBlank(value: unknown): boolean {
  return typeof value === 'string' && /^[\s,]*$/.test(value);
}

/** Returns the problem with the value of a setting that is present. */
export function missingValueProblem(key: OptionKey, value: unknown): string | undefined {
  // Programs pass `undefined` to select a default, as in `minVoters: isLocal ? undefined : 3`.
  if (value === undefined || value === null)
    return isSecuritySetting(key) ? `the value is ${value}, as from a variable that is not set: ${ADVICE}` : undefined;
  const items: readonly unknown[] = Array.isArray(value) ? value : [value];
  // An empty list of allowed names or networks would allow any.
  const needsItems = isSecuritySetting(key) && key !== 'trustedClients';
  if (items.some(isBlank) || (needsItems && items.length === 0)) return `the value is empty: ${ADVICE}`;
  if (MAY_HAVE_PLACEHOLDERS.includes(key)) return undefined;
  const hasPlaceholder = items.some((item) => typeof item === 'string' && isPlaceholder(item));
  return hasPlaceholder ? 'the value is a placeholder that has not been replaced: pass the value itself' : undefined;
}
