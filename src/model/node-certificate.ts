/** What members announce about their certificates through gossip, and how the store records a revoked certificate. */
import { utf8 } from '../base/bytes.ts';
import { crc32c } from '../base/crc32c.ts';
import type { AuthChange, ShutOutNode } from './auth.ts';
import type { NodeId } from './ids.ts';
import { TAG_CERTIFICATE, TAG_CERTIFICATE_ID } from './tags.ts';

export interface AnnouncedCertificate {
  /** A digest of the common name, if the certificate comes from the operator's CA. Versions before 0.4.0 omit it. */
  readonly name: string | undefined;
  /**
   * Distinguishes certificates with the same name. It is a digest of the public key or, with the built-in CA, the
   * revision at which the node joined. Versions before 0.5.0 omit it.
   */
  readonly id: string | undefined;
  /** An auth revision at which the certificate was not revoked, or 0. Only voters announce one. */
  readonly validAt: number;
}

export function announcedCertificate(tags: ReadonlyMap<string, string>): AnnouncedCertificate {
  const [id, validAt] = tags.get(TAG_CERTIFICATE_ID)?.split('.') ?? [];
  return { name: tags.get(TAG_CERTIFICATE), id, validAt: Number(validAt) || 0 };
}

/** Returns the value of {@link TAG_CERTIFICATE_ID}. */
export function certificateIdTag(id: string, validAt: number): string {
  return validAt === 0 ? id : `${id}.${validAt}`;
}

/** Returns true if two members have, or may have, the same certificate from the operator's CA. */
export function mayShareCertificate(one: AnnouncedCertificate, other: AnnouncedCertificate): boolean {
  if (one.name === undefined || one.name !== other.name) return false;
  return one.id === undefined || other.id === undefined || one.id === other.id;
}

/**
 * Whether the remaining members use a removed node's key:
 *
 * - `own`: They do not, so the key is revoked.
 * - `shared`: They do. The key is valid while one of them announces it, and becomes `own` when all have replaced it.
 * - `pending`: They may be about to, because they share a certificate that is being renewed. The key is valid while one
 *   of them announces it.
 */
export type Sharing = 'own' | 'shared' | 'pending';

/** The certificate that a node had when it was removed. */
export interface RevokedCertificate {
  readonly node: NodeId;
  /** The member ID, or an empty string if it is unknown. This member's announcements no longer count. */
  readonly member: string;
  /**
   * The digest of the common name. It is empty if other members have certificates with the same name and other keys.
   * Unless the key is `shared`, the record also applies to renewed certificates with this name.
   */
  readonly name: string;
  /**
   * The digest of the public key, or an empty string if it is unknown. With the built-in CA, it is a revision, and the
   * record applies to the node's certificates from earlier revisions.
   */
  readonly key: string;
  readonly sharing: Sharing;
  /** See `Removal.by`. */
  readonly by: string;
}

export interface StoredRevocation extends RevokedCertificate {
  /** The ID of the record, for `letInNode`. */
  readonly record: NodeId;
  /** See `ShutOutNode.before`. */
  readonly before: number;
}

const RECORD_PREFIX = 'certificate.';
const RECORD_FIELDS = /^(\S+) (\S*) (\S*) (\S*) (own|shared|pending) (.*)$/s;

/**
 * Returns the change that records a revocation. It is encoded as the removal of a nonexistent node, so that every
 * version can store it. Older versions ignore it.
 */
export function revocationChange({ node, member, name, key, sharing, by }: RevokedCertificate): AuthChange {
  const suffix = crc32c(utf8(member || node)).toString(16);
  return {
    kind: 'shutOutNode',
    node: `${RECORD_PREFIX}${key || name}.${suffix}` as NodeId,
    by: [node, member, name, key, sharing, by].join(' '),
  };
}

/** Returns the records that {@link revocationChange} has written. */
export function storedRevocations(shutOut: readonly ShutOutNode[]): StoredRevocation[] {
  return shutOut.flatMap(({ node: record, before, by: text }) => {
    const fields = record.startsWith(RECORD_PREFIX) ? RECORD_FIELDS.exec(text) : null;
    if (fields === null) return [];
    const [, node = '', member = '', name = '', key = '', sharing, by = ''] = fields;
    return { record, before, node: node as NodeId, member, name, key, sharing: sharing as Sharing, by };
  });
}
