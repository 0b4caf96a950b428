/** Completes a node's security settings from the secret's file and, for an embedded node, from the environment. */
import { environmentSecrets, readSecretFile, type Secrets } from '../io/cluster-secret.ts';
import { environmentName, type OptionKey, optionName, type OptionValues } from './option-table.ts';
import { parseSwitch } from './option-values.ts';

/** The options that secure the `funknode` program through variables that an embedded node does not read. */
const UNREAD_OPTIONS = [
  ['secure', 'secure: true'],
  ['token', 'token: process.env.FUNKNODE_TOKEN'],
  ['caFile', 'caFile, certFile and keyFile'],
] as const;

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

/** Returns a reason not to run unsecured for each variable that would have secured the `funknode` program. */
export function unreadSecurityVariables(environment: NodeJS.ProcessEnv): string[] {
  return UNREAD_OPTIONS.flatMap(([key, options]) => {
    const variable = environmentName(optionName(key));
    const value = environment[variable] ?? '';
    if (value === '' || parseSwitch(value) === false) return [];
    return `${variable} is set, but this node would not be secured, because an embedded node does not read that variable: set FUNKNODE_SECRET instead, or pass { ${options} } to new FunkNode()`;
  });
}
