/**
 * Decides which revocation records the leader writes and deletes. `docs/guides/security.md` states the rule, and
 * `peer-registry.ts` applies the records to a connection.
 */
import { RefusedError } from '../../api/handle-errors.ts';
import { BACKDATE_MS, CERTIFICATE_LIFETIME_MS } from '../../io/tls/certificate-authority.ts';
import { nameDigest } from '../../io/tls/node-certificates.ts';
import { fingerprintOf } from '../../io/tls/token-text.ts';
import type { AuthChange, AuthView } from '../../model/security/auth.ts';
import type { NodeId } from '../../model/ids.ts';
import {
  type AnnouncedCertificate,
  haveSameCertificate,
  type RevokedCertificate,
  revocationChange,
  type Sharing,
  type StoredRevocation,
  storedRevocations,
} from '../../model/security/node-certificate.ts';
import { poolKeyAdvice, revokeKeyCommand, sharedCertificateText } from '../../model/cluster/removal.ts';

/** A gossip member and its certificate. */
export interface Holder extends AnnouncedCertificate {
  readonly node: NodeId;
  readonly member: string;
  readonly address: string;
  /** Whether the member is running, or is in the Raft group and therefore expected to return. */
  readonly isPresent: boolean;
  readonly isRemoved: boolean;
}

/** Changes to the records, and the message that the leader logs once they are committed. */
export interface Step {
  readonly changes: readonly AuthChange[];
  readonly level: 'info' | 'warn';
  readonly text: string;
}

export interface RevocationPlans {
  /** Plans the record for a removed node. `holder` is the member with its ID, which can be its replacement. */
  remove(node: NodeId, by: string, holder: Holder | undefined): Step[];
  /** Plans the revocation of a key that a removal had to spare. Throws if a running member or a voter has it. */
  revokeKey?(key: string, by: string): Step[];
  /** Plans a readmission. `holder` is undefined if the node is not running. */
  add(node: NodeId, holder: Holder | undefined): Step[];
  /** Plans the record for a removed member's current certificate, if there is none. */
  complete(holder: Holder): Step[];
  /** Plans the updates that follow from the members' announcements, and the deletion of expired records. */
  maintain(): Step[];
}

export interface RevocationState {
  readonly holders: readonly Holder[];
  readonly auth: Pick<AuthView, 'shutOut' | 'caRotation'>;
  /** The trusted CAs, oldest first. */
  readonly authorities: readonly string[];
  /** The current time in Unix milliseconds, or undefined if this node's clock may be wrong. */
  readonly now: number | undefined;
}

/** With the operator's CA, there is one record for each key of a removed member. */
export class OperatorCaPlans implements RevocationPlans {
  readonly #state: RevocationState;
  readonly #records: readonly StoredRevocation[];
  /** The members that were not removed, and do not have a revoked key. */
  readonly #remaining: readonly Holder[];

  constructor(state: RevocationState) {
    this.#state = state;
    this.#records = storedRevocations(state.auth.shutOut);
    const revoked = new Set<string | undefined>(this.#records.flatMap((one) => (one.sharing === 'own' ? one.key : [])));
    this.#remaining = state.holders.filter(({ id, isRemoved }) => !isRemoved && !revoked.has(id));
  }

  remove(node: NodeId, by: string, holder: Holder | undefined): Step[] {
    if (holder?.isRemoved === true) return this.#recordKey(holder, by);
    return [this.#write({ node, member: '', name: nameDigest(node), key: '', sharing: 'own', by, expiresAt: 0 })];
  }

  revokeKey(key: string, by: string): Step[] {
    const records = this.#records.filter((record) => key !== '' && record.key === key);
    const user = this.#usersOf(key).find(({ isPresent }) => isPresent);
    if (records.length > 0 && user !== undefined)
      throw new RefusedError(`node ${user.node} still uses this key: give it a certificate with a new key first`);
    return records.map((record) => this.#write({ ...record, sharing: 'own', by }, record));
  }

  add(node: NodeId, holder: Holder | undefined): Step[] {
    if (holder !== undefined) {
      const records = this.#records.filter(
        ({ member, key, sharing }) => member === holder.member || (key === holder.id && sharing === 'own'),
      );
      return records.length === 0 ? [] : [readmission(holder.node, records.map(deletion))];
    }
    // Earlier nodes with this ID stay revoked.
    const revoked = this.#records.filter(({ key, sharing }) => key !== '' && sharing === 'own');
    const key = this.#state.holders.find((one) => one.node === node)?.id ?? this.#onlyKeyOf(node);
    return revoked.filter((one) => one.key === key).map((one) => this.#write({ ...one, sharing: 'pending' }, one));
  }

  complete(holder: Holder): Step[] {
    return this.#recordKey(holder, '');
  }

  maintain(): Step[] {
    const present = this.#remaining.filter(({ isPresent }) => isPresent);
    return this.#records.flatMap((record) => {
      const { node, name, key, sharing, expiresAt } = record;
      if (sharing === 'pending' && present.some(({ id }) => id === key))
        return this.#write({ ...record, name: '', sharing: 'shared' }, record);
      const successors = present.filter((one) => one.name === name);
      if (successors.length > 0) {
        const text = `the common name of the removed node ${node} is valid again, because a member uses it`;
        const first = Math.min(...successors.map((one) => one.expiresAt));
        // The removed node's earlier keys are unknown, but their certificates expire before its last one.
        const earlier = { ...record, key: '', expiresAt: Math.min(first || expiresAt, expiresAt || first) };
        const kept = sharing === 'shared' ? [] : replacement(earlier);
        if (key !== '') return info(text, [...kept, ...replacement({ ...record, name: '' }, record)]);
        if (expiresAt === 0 && first > 0) return info(text, replacement({ ...record, expiresAt: first }, record));
      }
      const holders = this.#state.holders.filter(({ id, member }) =>
        member === record.member ? (id ?? '') === key : id === key && sharing === 'own',
      );
      const latest = Math.max(...holders.map((one) => one.expiresAt));
      if (latest > expiresAt) {
        const text = `the key of the removed node ${node} has a renewed certificate, so its record is kept for longer`;
        return info(text, replacement({ ...record, expiresAt: latest }, record));
      }
      return holders.length === 0 && hasExpired(record, this.#state) ? pruning(node, [deletion(record)]) : [];
    });
  }

  #usersOf(key: string): Holder[] {
    return this.#remaining.filter(({ id }) => id === key);
  }

  #onlyKeyOf(node: NodeId): string | undefined {
    const keys = new Set(this.#records.flatMap((one) => (one.node === node && one.key !== '' ? one.key : [])));
    return keys.size === 1 ? [...keys][0] : undefined;
  }

  /** A stopped member with the same address is an earlier run of the same node, under another random ID. */
  #othersThan(holder: Holder): Holder[] {
    return this.#remaining.filter(({ isPresent, address }) => isPresent || address !== holder.address);
  }

  /** A removal revokes only the key that the member had at the time. Its later keys are suspended. */
  #recordKey(holder: Holder, by: string): Step[] {
    const { node, member, name = nameDigest(node), id: key = '', expiresAt } = holder;
    const earlier = this.#records.filter((record) => record.member === member);
    if (earlier.some((record) => record.key === key)) return [];
    const sameName = this.#othersThan(holder).filter((one) => one.name === name);
    // If the others share a certificate, the removed node may have been the first to receive its renewal.
    const othersShare = new Set(sameName.map(({ id }) => id)).size < sameName.length;
    const sharers = sameName.filter((one) => haveSameCertificate(holder, one));
    const staysShared = earlier.some((record) => record.sharing === 'shared');
    const sharing = staysShared
      ? 'shared'
      : sharingAmong(sharers, othersShare || earlier.length > 0 ? 'pending' : 'own');
    const coversName = key === '' || (sameName.length === 0 && earlier.every((record) => record.name !== ''));
    return [this.#write({ node, member, name: coversName ? name : '', key, sharing, by, expiresAt })];
  }

  #write(next: RevokedCertificate, previous?: StoredRevocation): Step {
    const { node, key, sharing } = next;
    const changes = replacement(next, previous);
    const subject = `the key ${key} of the removed node ${node}`;
    if (sharing === 'shared' && previous !== undefined)
      return info(`${subject} is valid again, because a member uses it`, changes);
    if (sharing === 'shared') {
      const sharers = this.#usersOf(key);
      const names = sharers.length > 0 ? sharers.map((one) => one.node) : ['other members'];
      return { changes, level: 'warn', text: sharedCertificateText(node, key, names) };
    }
    if (key === '') {
      const text =
        `the key of the removed node ${node} is unknown, so certificates with the common name ${node} are ` +
        'revoked: if it has another name, remove that name from --peer-cert-allowed-cn, or rotate your CA';
      const hasOtherName = next.name !== nameDigest(node);
      return hasOtherName
        ? info(`revoked the common name of the removed node ${node}`, changes)
        : { changes, level: 'warn', text };
    }
    const mayBelongToPool = previous === undefined && next.name !== nameDigest(node);
    if (sharing === 'own' && mayBelongToPool)
      return { changes, level: 'warn', text: `revoked ${subject}: ${poolKeyAdvice(node)}` };
    if (sharing === 'own') return info(`revoked ${subject}`, changes);
    const advice = `to revoke it, run ${revokeKeyCommand(key)}`;
    return info(`suspended ${subject} until another member uses it; ${advice}`, changes);
  }
}

/**
 * With the built-in CA, a record names a node, and applies to its certificates from earlier revisions. It has no field
 * for an expiry time, so an additional record without a key states when the node's earlier records can be deleted.
 */
export class BuiltInCaPlans implements RevocationPlans {
  readonly #state: RevocationState;
  readonly #records: readonly StoredRevocation[];

  constructor(state: RevocationState) {
    this.#state = state;
    this.#records = storedRevocations(state.auth.shutOut);
  }

  remove(node: NodeId, by: string, holder: Holder | undefined): Step[] {
    if (holder?.isRemoved === true && this.#isRevoked(holder)) return [];
    // If a lost voter has been replaced under the same ID, the removal was the lost one's.
    const changes: AuthChange[] =
      holder?.isRemoved === false
        ? [...predecessors(holder, by), ...this.#expiry(node, undefined)]
        : [{ kind: 'shutOutNode', node, by }, ...this.#expiry(node, holder)];
    return [info(`revoked the certificates of the removed node ${node}`, changes)];
  }

  add(node: NodeId, holder: Holder | undefined): Step[] {
    if (holder === undefined || !this.#isRevoked(holder)) return [];
    return [
      readmission(node, [...predecessors(holder, ''), ...this.#expiry(node, holder), { kind: 'letInNode', node }]),
    ];
  }

  complete(holder: Holder): Step[] {
    return this.remove(holder.node, '', holder);
  }

  maintain(): Step[] {
    const { auth, authorities, holders } = this.#state;
    // During a rotation, this node may not know the new CA yet.
    if (auth.caRotation !== undefined) return [];
    const trusted = authorities.map(caDigest);
    return this.#records.flatMap((expiry) => {
      const { node, name, key } = expiry;
      if (key !== '' || (trusted.includes(name) && !hasExpired(expiry, this.#state))) return [];
      if (holders.some((one) => one.node === node && one.isRemoved)) return [];
      const earlier = this.#recordsOf(node).filter(({ before }) => before < expiry.before);
      return pruning(node, [...earlier, expiry].map(deletion));
    });
  }

  #isRevoked({ node, id = '0' }: Holder): boolean {
    return this.#state.auth.shutOut.some((record) => record.node === node && Number(id) < record.before);
  }

  #recordsOf(node: NodeId): Pick<StoredRevocation, 'record' | 'before'>[] {
    const plain = this.#state.auth.shutOut.map((one) => ({ ...one, record: one.node }));
    return [...plain, ...this.#records].filter((one) => one.node === node);
  }

  /** Records that may apply to a voter, which renews its own certificate, are kept while their CA is trusted. */
  #expiry(node: NodeId, holder: Holder | undefined): AuthChange[] {
    const { auth, authorities, now } = this.#state;
    const previous = this.#records.find((record) => record.node === node && record.key === '');
    const expiringUpTo = previous !== undefined && previous.expiresAt > 0 ? previous.before : 0;
    const expires = (holder?.expiresAt ?? 0) > 0 && this.#recordsOf(node).every(({ before }) => before <= expiringUpTo);
    // The node may have renewed its certificate since its last announcement.
    const expiresAt = expires && now !== undefined ? now + CERTIFICATE_LIFETIME_MS : 0;
    const name = caDigest(auth.caRotation?.next ?? (authorities.at(-1) as string));
    return replacement({ node, member: '', name, key: '', sharing: 'own', by: '', expiresAt }, previous);
  }
}

/** Revokes the certificates that the built-in CA issued to earlier nodes with this member's ID. */
function predecessors({ node, id: key }: Holder, by: string): AuthChange[] {
  return key === undefined ? [] : replacement({ node, member: '', name: '', key, sharing: 'own', by, expiresAt: 0 });
}

function caDigest(certificate: string): string {
  return nameDigest(fingerprintOf(certificate));
}

function sharingAmong(sharers: readonly Holder[], unshared: Sharing): Sharing {
  if (sharers.length === 0) return unshared;
  return sharers.some(({ isPresent }) => isPresent) ? 'shared' : 'pending';
}

/** Allows for nodes whose clocks are behind. */
function hasExpired({ expiresAt }: StoredRevocation, { now = 0 }: RevocationState): boolean {
  return expiresAt > 0 && now > expiresAt + BACKDATE_MS;
}

function replacement(next: RevokedCertificate, previous?: StoredRevocation): AuthChange[] {
  const change = revocationChange(next);
  return previous === undefined || previous.record === change.node ? [change] : [change, deletion(previous)];
}

function deletion({ record }: Pick<StoredRevocation, 'record'>): AuthChange {
  return { kind: 'letInNode', node: record };
}

function readmission(node: NodeId, changes: readonly AuthChange[]): Step {
  return info(`the certificate of ${node} is valid again, because the node is being added`, changes);
}

function pruning(node: NodeId, changes: readonly AuthChange[]): Step {
  return info(`deleted the record of a certificate of the removed node ${node}, which is no longer valid`, changes);
}

function info(text: string, changes: readonly AuthChange[]): Step {
  return { changes, level: 'info', text };
}
