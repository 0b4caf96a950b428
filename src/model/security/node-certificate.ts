/** What members announce about their certificates through gossip, and how the store records a revoked certificate. */
import { utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { AuthChange, ShutOutNode } from './auth.ts';
import type { NodeId } from '../ids.ts';
import { TAG_CERTIFICATE, TAG_CERTIFICATE_ID } from '../gossip/tags.ts';

export interface AnnouncedCertificate {
  /** A digest of the common name, if the certificate comes from the operator's CA. */
  readonly name: string | undefined;
  /**
   * Distinguishes certificates with the same name. It is a digest of the public key or, with the built-in CA, the
   * revision at which the node joined.
   */
  readonly id: string | undefined;
  /** An auth revision at which the certificate was not revoked, or 0. Only voters announce one. */
  readonly validAt: number;
  /** The expiry time in Unix milliseconds. It is 0 if the node has the built-in CA's key. */
  readonly expiresAt: number;
}

export function announcedCertificate(tags: ReadonlyMap<string, string>): AnnouncedCertificate {
  const [id, validAt, expiry] = tags.get(TAG_CERTIFICATE_ID)?.split('.') ?? [];
  return { name: tags.get(TAG_CERTIFICATE), id, validAt: Number(validAt) || 0, expiresAt: parseTime(expiry) };
}

/** Returns the value of {@link TAG_CERTIFICATE_ID}. */
export function certificateIdTag(id: string, validAt: number, expiresAt: number): string {
  if (expiresAt > 0) return `${id}.${validAt || ''}.${formatTime(expiresAt)}`;
  return validAt === 0 ? id : `${id}.${validAt}`;
}

/** Formats a time compactly, because tags and record IDs have size limits. */
function formatTime(unixMs: number): string {
  return Math.ceil(unixMs / 1_000).toString(36);
}

function parseTime(text = ''): number {
  return /^[0-9a-z]{1,8}$/.test(text) ? Number.parseInt(text, 36) * 1_000 : 0;
}

/** Returns true if two members have the same certificate from the operator's CA. */
export function haveSameCertificate(one: AnnouncedCertificate, other: AnnouncedCertificate): boolean {
  return one.name !== undefined && one.name === other.name && one.id === other.id;
}

/**
 * Whether the remaining members use a removed node's key:
 *
 * - `own`: They do not, so the key is revoked.
 * - `shared`: They do, so the key is valid.
 * - `pending`: They may, so the key is suspended. It is rejected until one of them announces it, and is then `shared`.
 */
export type Sharing = 'own' | 'shared' | 'pending';

/** The certificate that a node had when it was removed. */
export interface RevokedCertificate {
  readonly node: NodeId;
  /** The member ID, or an empty string if it is unknown. This member's announcements no longer count. */
  readonly member: string;
  /** The digest of the common name, which is suspended too. It is empty once another member has had that name. */
  readonly name: string;
  /**
   * The digest of the public key, or an empty string if it is unknown. With the built-in CA, it is a revision, and the
   * record applies to the node's certificates from earlier revisions.
   */
  readonly key: string;
  readonly sharing: Sharing;
  /** See `Removal.by`. */
  readonly by: string;
  /**
   * The certificate's expiry time in Unix milliseconds, or 0 if it is unknown. If the key is unknown, this is the
   * expiry time of the certificate that took over the name, and the record applies to those that expire earlier.
   */
  readonly expiresAt: number;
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
 * Returns the change that records a revocation. It is encoded as the removal of a nonexistent node.
 */
export function revocationChange({
  node,
  member,
  name,
  key,
  sharing,
  by,
  expiresAt,
}: RevokedCertificate): Extract<AuthChange, { kind: 'shutOutNode' }> {
  const suffix = crc32c(utf8(member || node)).toString(16) + (expiresAt > 0 ? `.${formatTime(expiresAt)}` : '');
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
    const expiresAt = parseTime(record.split('.')[3]);
    return { record, before, node: node as NodeId, member, name, key, sharing: sharing as Sharing, by, expiresAt };
  });
}
