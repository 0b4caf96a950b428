/** Parses the credentials in an `Authorization` header. */

/** Returns true for a token from `funkctl token create`. */
export function isAccessToken(text: string): boolean {
  return /^fnk1-/i.test(text);
}

/** Parses HTTP Basic credentials. */
export function basicLogin(token: string): { readonly name: string; readonly password: string } | undefined {
  const [, encoded] = /^basic ([\w+/=-]+)$/i.exec(token) ?? [];
  if (encoded === undefined) return undefined;
  const text = Buffer.from(encoded, 'base64').toString();
  const colon = text.indexOf(':');
  return colon < 0 ? undefined : { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

/**
 * Extracts a token created by `funkctl token create`. It may be sent on its own or as the password in Basic
 * authentication, which is the only way to enter it in a browser. The user name is ignored, because the token
 * identifies the user.
 */
export function accessTokenIn(authorization: string): string | undefined {
  const text = (basicLogin(authorization)?.password ?? authorization).trim();
  return isAccessToken(text) ? text : undefined;
}
