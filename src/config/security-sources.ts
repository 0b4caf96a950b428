/** Completes a node's security settings from the secret's file and, for an embedded node, from the environment. */
import { environmentSecrets, misnamedSecretProblem, readSecretFile, type Secrets } from '../io/cluster-secret.ts';
import { isServiceLink, resembles, wordsAfterPrefix } from '../io/variable-names.ts';
import { environmentName, isSecuritySetting, OPTION_KEYS, optionMeta, optionName } from './option-table.ts';
import { parseSwitch } from './option-values.ts';
import type { OptionKey, OptionValues } from './option-types.ts';

/** The words that mark a security setting. Only the long ones are recognized despite typos. */
const SHORT_WORDS: readonly string[] = ['ca', 'cacert', 'cert', 'key', 'keys', 'tls', 'ssl', 'auth', 'psk'];
const LONG_WORDS: readonly string[] = [
  ...['secret', 'secure', 'token', 'encrypt', 'encryption', 'keyring', 'password', 'certificate'],
  ...['cafile', 'certfile', 'keyfile', 'secretfile', 'keyringfile', 'allowed', 'label'],
];
/** The options by the names of their variables, including aliases. */
const KEYS_BY_VARIABLE: ReadonlyMap<string, OptionKey> = new Map(
  OPTION_KEYS.flatMap((key) =>
    [{ name: optionName(key) }, ...(optionMeta(key).aliases ?? [])].map(({ name }) => [environmentName(name), key]),
  ),
);

/** Returns the node's secrets, a problem, or undefined. Options take precedence over the environment. */
export function findSecrets(
  { secret, secretFile, secure, token, caFile }: OptionValues,
  environment: NodeJS.ProcessEnv,
  placeOf: (key: OptionKey) => string,
): Secrets | string | undefined {
  if (secretFile === undefined)
    return secret ?? (secure || (token ?? caFile) !== undefined ? undefined : environmentSecrets(environment));
  if (secret !== undefined) return `${placeOf('secret')} and ${placeOf('secretFile')}: use one or the other, not both`;
  const secrets = readSecretFile(secretFile);
  return typeof secrets === 'string' ? `${placeOf('secretFile')}: ${secrets}` : secrets;
}

/** Returns true if a name that no setting has is probably meant for a security setting. */
export function hasSecurityWord(words: readonly string[]): boolean {
  return words.some((word) => SHORT_WORDS.includes(word) || resembles(word, LONG_WORDS));
}

/**
 * Returns a reason not to run unsecured for each variable that is meant to protect the node, but has no effect on an
 * embedded one. The application may have read the variable itself, and passed it in `options`.
 */
export function unreadSecurityVariables(
  environment: NodeJS.ProcessEnv,
  options: Readonly<Record<string, unknown>>,
): string[] {
  const passed = new Set(Object.values(options));
  return Object.entries(environment).flatMap(([variable, value]) => {
    if (value === undefined || passed.has(value) || isServiceLink(variable, value)) return [];
    const key = KEYS_BY_VARIABLE.get(variable);
    const words = wordsAfterPrefix(variable);
    if (words.length === 0) return misnamedSecretProblem({ [variable]: value }) ?? [];
    if (!hasSecurityWord(words)) return [];
    if (key !== undefined && (!isSecuritySetting(key) || key in options || parseSwitch(value) === false)) return [];
    const advice = `set FUNKNODE_SECRET instead, pass ${key ? `{ ${key} }` : 'its value'} to new FunkNode(), or unset it`;
    return (
      misnamedSecretProblem({ [variable]: value }) ??
      `${variable} is set, but this node would not be secured, because an embedded node does not read that variable: ${advice}`
    );
  });
}
