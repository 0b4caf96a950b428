/** Reads and checks the secret that a cluster's nodes and clients share. No message contains any part of it. */
import { isPath, notTheSecretItself, SECRET_LENGTH_MIN } from '../base/secret-text.ts';
import { readUserFile, SECRET_BYTES_MAX } from './user-file.ts';
import { isServiceLink, resembles, wordsAfterPrefix } from './variable-names.ts';

const SECRET_VARIABLE = 'FUNKNODE_SECRET';
const SECRET_FILE_VARIABLE = 'FUNKNODE_SECRET_FILE';
export const SECRET_FORM = 'a secret such as "openssl rand -base64 32" prints';
/** Some programs remove quotes from a variable's value and others keep them, which would give different secrets. */
const CHARACTERS = /^[!#-&(-~]*$/;

/** The secret in use, and the other one that is accepted while the secret is being changed. */
export type Secrets = readonly [string] | readonly [string, string];

/** Returns the secrets in `text`, or the reason why it is not {@link SECRET_FORM}. */
export function parseSecrets(text: string): Secrets | string {
  const parts = text.split(',').map((part) => part.trim());
  const standIn = [text.trim(), ...parts].map(notTheSecretItself).find((reason) => reason !== undefined);
  if (standIn !== undefined) return standIn;
  if (parts.some(isPath)) return `it is a path, which belongs in ${SECRET_FILE_VARIABLE} or the secret-file option`;
  if (text.trim() === '') return 'it is empty';
  if (parts.length > 2) return 'it has more than one comma';
  if (!parts.every((part) => CHARACTERS.test(part)))
    return 'it contains a space, a line break, a quote or a character outside ASCII';
  if (parts.every(({ length }) => length >= SECRET_LENGTH_MIN)) return parts as unknown as Secrets;
  const subject = parts.length === 1 ? 'it' : 'a comma separates two secrets, and one';
  return `${subject} is shorter than ${SECRET_LENGTH_MIN} characters`;
}

/** Returns the secrets in a file, or a problem. It omits the path, which may be a secret that was passed by mistake. */
export function readSecretFile(path: string): Secrets | string {
  const text = readUserFile(path, { bytesMax: SECRET_BYTES_MAX });
  if (typeof text !== 'string') return `the file ${text.problem}`;
  const secrets = parseSecrets(text);
  return typeof secrets === 'string' ? `the file does not contain ${SECRET_FORM} (${secrets})` : secrets;
}

/**
 * Returns the secrets that the environment specifies, a problem, or undefined. An empty secret is a problem, because a
 * deployment that failed to fill it in would otherwise run unsecured.
 */
export function environmentSecrets(environment: NodeJS.ProcessEnv): Secrets | string | undefined {
  const { [SECRET_VARIABLE]: text, [SECRET_FILE_VARIABLE]: path } = environment;
  if (text !== undefined && path !== undefined)
    return `${SECRET_VARIABLE} and ${SECRET_FILE_VARIABLE}: use one or the other, not both`;
  const secrets = path === undefined ? (text === undefined ? undefined : parseSecrets(text)) : readSecretFile(path);
  if (typeof secrets !== 'string') return secrets;
  return path === undefined
    ? `${SECRET_VARIABLE}: the given value is not ${SECRET_FORM} (${secrets})`
    : `${SECRET_FILE_VARIABLE}: ${secrets}`;
}

/** Returns a problem if a variable such as `FUNKNODE_SECERT` or `FUNKNODE_CLUSTER_SECRET` is meant to hold the secret. */
export function misnamedSecretProblem(environment: NodeJS.ProcessEnv): string | undefined {
  const isSecretWord = (word: string): boolean =>
    word.includes('secret') || (word !== 'secure' && resembles(word, ['secret']));
  const variable = Object.keys(environment).find(
    (name) =>
      wordsAfterPrefix(name.replace(/^FUNK(?:CTL)?_(?!NODE_)/, 'FUNKNODE_')).some(isSecretWord) &&
      !isServiceLink(name, environment[name] ?? ''),
  );
  return (
    variable &&
    `${variable} is set, but the secret is read only from ${SECRET_VARIABLE} or ${SECRET_FILE_VARIABLE}: rename the variable, or unset it`
  );
}
