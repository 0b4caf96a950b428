/**
 * Standard padded base64 (RFC 4648 §4), as written by Go's encoding/base64. The console also loads this file, in
 * browsers that may lack `toBase64`.
 */

/** `atob` alone would also accept white space and missing padding. */
const WELL_FORMED = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

export function encodeBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns undefined if `text` is not standard padded base64. */
export function decodeBase64(text: string): Uint8Array | undefined {
  return WELL_FORMED.test(text) ? Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0)) : undefined;
}
