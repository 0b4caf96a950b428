/**
 * Describes why data from a peer could not be decoded. Failures are returned as values for the caller to count, and no
 * exceptions escape from `wire/`.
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
   * A stream message is encrypted, but this node has no keys. Encrypted packets are not marked as such, so they fail as
   * unknown messages instead.
   */
  | 'encrypted'
  /** This node has keys, but the message was not encrypted. */
  | 'notEncrypted'
  | 'noKeyFits'
  /** The message's label differs from this node's, or the message has a label and this node does not. */
  | 'labelled'
  | 'unlabelled'
  | 'badLabel'
  | 'unknownType';

export interface DecodeFailure {
  readonly reason: DecodeReason;
  readonly detail: string;
}
