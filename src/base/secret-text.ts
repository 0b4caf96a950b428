/** Decides which text can be a secret: what a setting may accept as one, and what a message must not quote. */
import { isPlaceholder, looksRandom } from './placeholders.ts';

export const SECRET_LENGTH_MIN = 32;
/** The shortest gossip key has 22 characters before its padding. */
const KEY_LENGTH_MIN = 20;
export const HIDDEN = '(hidden)';

/** A line from an environment file or a settings file, such as `FUNKNODE_SECRET=…`. */
const ASSIGNMENT =
  /^(?:export\s+)?(?:[A-Z\d_]*(?:SECRET|PASSWORD|TOKEN)[A-Z\d_]*|[A-Z]{4,}(?:_[A-Z]{3,})+|[a-z_-]*secret)(?:=|: )[^=]/;
/** The references of Vault, AWS, 1Password, Azure, SOPS, Jasypt and Spring, which can contain random parts. */
const STORE_REFERENCE = /^(?:vault:|arn:aws|[a-z][a-z+]+:\/\/|@Microsoft\.KeyVault\(|ENC[[(].*[\])]$|\{cipher\})/;
/** Other references, such as `env:NAME`, and the bare name of a variable. */
const NAMED_REFERENCE = /^(?:[a-z][a-z\d.+-]+|[a-z]+Ref):[\w./:#@?=-]+$|^[A-Z]+(?:_[A-Z\d]+){2,}$/;
const SAMPLE = /change[-_]?(?:me|this)|replace[-_]?(?:me|this|with)|placeholder|(?:your|insert)[-_][\w-]*secret/i;
const REDACTED = /^(?:x{8,}|\*{8,})$/i;
/** A token, a private key, and a URL with a password. */
const CREDENTIAL = /fnk\d-|PRIVATE KEY|:\/\/[^/\s]*@/;

/** Returns the reason why `text` only stands for a secret, which anyone could then guess. */
export function notTheSecretItself(text: string): string | undefined {
  if (ASSIGNMENT.test(text)) return 'it starts with a name, as in NAME=value: keep only the value';
  if (isPlaceholder(text)) return 'it is a placeholder that has not been replaced';
  if (SAMPLE.test(text) || REDACTED.test(text)) return 'it is a sample value that has not been replaced';
  const isReference = STORE_REFERENCE.test(text) || (NAMED_REFERENCE.test(text) && !looksRandom(text));
  return isReference ? 'it is a reference to a secret, which funknode does not resolve' : undefined;
}

/**
 * A path is easy to guess, whether or not it exists. The file system is not consulted, because a network mount or an audit
 * log would see the secret. Base64 and generated passwords have slashes too, but also many capital letters.
 */
export function isPath(text: string): boolean {
  const signs = [/^[A-Za-z0-9/]+$/.test(text), text.split(/[A-Z]/).length > 4, /[A-Z]/.test(text) && looksRandom(text)];
  const isGenerated = signs.filter(Boolean).length >= 2;
  return /^[\w.~:/\\-]+$/.test(text) && /[/\\]/.test(text) && !isGenerated;
}

/** Returns true if a value that was given in the wrong place may contain a secret, a token or a key. */
export function mayContainSecret(text: string): boolean {
  return CREDENTIAL.test(text) || text.split(/[\s,"']/).some(mayBeSecret);
}

function mayBeSecret(word: string): boolean {
  if (word.length < KEY_LENGTH_MIN || /[^!-~]/.test(word) || isPath(word)) return false;
  if (looksRandom(word)) return true;
  // A passphrase.
  const isLong = word.length >= SECRET_LENGTH_MIN && new Set(word).size > 2;
  return isLong && !word.startsWith('--') && notTheSecretItself(word) === undefined;
}

/** Returns the text for a message, unless it may contain a secret. */
export function unlessSecret(text: string): string {
  return mayContainSecret(text) ? HIDDEN : text;
}
