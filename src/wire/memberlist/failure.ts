/**
 * Describes why data from a peer could not be decoded. Failures are values that the caller counts, and no exceptions
 * escape from `wire/`.
 */

export type DecodeReason =
  | 'empty'
  | 'badChecksum'
  | 'badCompression'
  | 'badMessage'
  | 'truncatedCompound'
  | 'nestedTooDeep'
  | 'tooManyMessages'
  | 'tooLarge'
  /**
   * A stream message is encrypted, but this node has no keys. An encrypted packet has no such marker, so it fails as an
   * unknown message instead.
   */
  | 'encrypted'
  /** This node has keys, but the message was not encrypted. */
  | 'notEncrypted'
  | 'noKeyFits'
  /** The label differs from this node's, or there is a label although this node has none. */
  | 'labelled'
  | 'unlabelled'
  | 'badLabel'
  | 'unknownType';

export interface DecodeFailure {
  readonly reason: DecodeReason;
  readonly detail: string;
}
