/**
 * Decides whether a verified certificate belongs to a node, a user or nobody. Every listener and every outgoing
 * connection of a node asks this code, through `TlsIdentity.identify`.
 *
 * A certificate from the built-in CA states whose it is. One from the operator's CA does not: many tools issue every
 * certificate for all purposes, and the list of users cannot tell either, because deleting a user would turn its
 * certificate into a node's. Unless the operator lists the nodes' names, each node therefore announces its
 * certificate through gossip, for which only nodes have the key.
 */
import { isDeepStrictEqual } from 'node:util';
import { removalOf, type ShutOutNode } from '../../model/security/auth.ts';
import type { Identity } from '../../model/security/identity.ts';
import { isNodeId, type NodeId } from '../../model/ids.ts';
import {
  type AnnouncedCertificate,
  announcedCertificate,
  type StoredRevocation,
  storedRevocations,
} from '../../model/security/node-certificate.ts';
import type { MemberView } from '../../model/node/node-view.ts';
import type { Removal } from '../../model/cluster/removal.ts';
import { TAG_CLUSTER_ID, TAG_PLAIN } from '../../model/gossip/tags.ts';
import {
  expiryOf,
  isForServers,
  isFromPeerCaOnly,
  keyDigest,
  listsNames,
  meetsPeerRules,
  nameDigest,
  parseCertificate,
} from './node-certificates.ts';
import { identityIn, NO_DOMAIN } from './secure-names.ts';
import type { CertificateOwner, PresentedCertificate, TlsMaterial } from './tls-identity.ts';

export type AnnouncingMember = Pick<MemberView, 'name' | 'status' | 'tags' | 'raft' | 'memberId' | 'isRemoved'>;

interface Announcement extends Pick<AnnouncedCertificate, 'id' | 'validAt'> {
  readonly name: string;
  readonly member: string | undefined;
  /** Whether the member is running, or is in the Raft group and therefore expected to return. */
  readonly isPresent: boolean;
  readonly isVoter: boolean;
}

/** The part of the decision that depends only on the certificate and on this node's own material. */
interface Candidate {
  /** The identity that the certificate has if it is accepted as a node's. */
  readonly node: Extract<Identity, { kind: 'node' }> | undefined;
  /** The identity that it has otherwise. */
  readonly user: Identity | undefined;
  /** The node ID or, with the operator's CA, the digest of the common name. */
  readonly name: string;
  /** See `AnnouncedCertificate.id`. */
  readonly id: string;
  /** The expiry time of a node's certificate from the operator's CA, in Unix milliseconds. */
  readonly expiresAt?: number;
}

/**
 * How current the list of removed nodes is. It is `unknown` until a leader has confirmed it, and `stale` if the node has
 * lost contact with the leader since.
 */
export type RemovalsState = 'unknown' | 'stale' | 'confirmed';

/** The maximum number of cached candidates. The cache is emptied when it is full. */
const CANDIDATES_MAX = 4_096;
/** Many of a CA's certificates have no common name, so a member must have announced the key of such a certificate. */
const NO_NAME: string = nameDigest(undefined);

export class PeerRegistry {
  #material: TlsMaterial;
  #own: Candidate | undefined;
  readonly #candidates: Map<string, Candidate> = new Map();
  /** The announcements, or undefined if this is not a node's identity, so that any server can be a node. */
  #announcements: readonly Announcement[] | undefined;
  /** The announcements of the members that have not been removed. */
  #byName: ReadonlyMap<string, readonly Announcement[]> = new Map();
  #shutOut: readonly ShutOutNode[] = [];
  #revocations: readonly StoredRevocation[] = [];
  #removalsState: RemovalsState = 'confirmed';

  constructor(material: TlsMaterial) {
    this.#material = material;
  }

  setMaterial(material: TlsMaterial): void {
    this.#material = material;
    this.#own = undefined;
    this.#candidates.clear();
  }

  /** Sets the gossip members. `clusterId` is this node's own tag. Returns true if a decision may have changed. */
  setMembers(members: readonly AnnouncingMember[], clusterId?: string): boolean {
    const isOwnCa = this.#material.domain === undefined;
    const announcements = members.flatMap(({ name: node, status, tags, raft, memberId: member, isRemoved }) => {
      // An excluded member counts until it is revoked, because `force-new-cluster` also excludes members.
      const isRunning = status === 'alive' || status === 'leaving' || isRemoved === true;
      const isGone = status === 'left' && raft === '' && !isRunning;
      if (!tags.has(TAG_PLAIN) || isGone) return [];
      const { name: commonName, id, validAt } = announcedCertificate(tags);
      const name = isOwnCa ? commonName : node;
      if (name === undefined || (!isOwnCa && validAt === 0)) return [];
      // Another cluster's revisions are unrelated to this cluster's.
      const isOurs = clusterId === undefined || tags.get(TAG_CLUSTER_ID) === clusterId;
      const state = { isPresent: isRunning || raft !== '', isVoter: raft === 'Voter' };
      return { member, name, id, validAt: isOurs ? validAt : 0, ...state };
    });
    if (isDeepStrictEqual(announcements, this.#announcements)) return false;
    this.#announcements = announcements;
    this.#index();
    return true;
  }

  /** Sets the removed nodes. Returns true if a decision may have changed. */
  setRemovals(shutOut: readonly ShutOutNode[], state: RemovalsState): boolean {
    if (state === this.#removalsState && isDeepStrictEqual(shutOut, this.#shutOut)) return false;
    const hadRemovals = this.#shutOut.length > 0;
    this.#shutOut = shutOut;
    this.#removalsState = state;
    this.#revocations = storedRevocations(shutOut);
    this.#index();
    return hadRemovals || shutOut.length > 0;
  }

  identify(certificate: PresentedCertificate): CertificateOwner {
    const candidate = this.#candidateFor(certificate);
    const { node, user } = candidate;
    if (node === undefined) return { identity: user };
    const removed = this.#removalOf(candidate, node);
    // A removed node does not fall back to being a user, because `--client-cert-auth` trusts every user.
    if (removed !== undefined) return { identity: undefined, removed };
    this.#own ??= this.#examine(parseCertificate(this.#material.certificate));
    if (candidate.name === this.#own.name && candidate.id === this.#own.id) return { identity: node, isOwn: true };
    if (!this.#isKnown(candidate, this.#own)) return { identity: user };
    return this.#removalsState === 'unknown' ? { identity: node, mayBeRemoved: true } : { identity: node };
  }

  #isKnown({ name, id }: Candidate, own: Candidate): boolean {
    const { domain, peerRules } = this.#material;
    if (domain !== undefined || this.#announcements === undefined || listsNames(peerRules)) return true;
    if (name === NO_NAME) return this.#byName.get(name)?.some((one) => one.id === id) === true;
    return name === own.name || this.#byName.has(name);
  }

  #removalOf(candidate: Candidate, node: Identity): Removal | undefined {
    const { name, id } = candidate;
    const records =
      this.#material.domain === undefined
        ? this.#revocations.filter((revocation) => this.#revokes(revocation, candidate))
        : [
            ...this.#shutOut.filter((record) => removalOf(node, [record]) !== undefined),
            ...this.#revocations.filter(
              (revocation) => revocation.node === name && Number(id) < Number(revocation.key),
            ),
          ];
    // A node that has missed a readmission must not reject the readmitted voter, which may be its only way to a leader.
    const isReadmitted = (before: number): boolean =>
      this.#removalsState !== 'confirmed' &&
      this.#announcements?.some((one) => one.name === name && one.id === id && one.validAt >= before) === true;
    const record = records.find(({ before }) => !isReadmitted(before));
    return record && { node: record.node, by: record.by };
  }

  /** An announcement ends a suspension at once, because the leader may need that member to update the record. */
  #revokes({ name, key, sharing, expiresAt }: StoredRevocation, candidate: Candidate): boolean {
    const hasKey = key === candidate.id;
    const isSharedKey = sharing === 'shared' && key !== '';
    const matchesCandidate = hasKey || name === candidate.name;
    if (isSharedKey || !matchesCandidate) return false;
    const present = this.#byName.get(candidate.name)?.filter(({ isPresent }) => isPresent) ?? [];
    // A node cannot become a voter with a revoked key, so a voter that announces one has switched to it.
    if (hasKey && sharing === 'own') return !present.some(({ id, isVoter }) => isVoter && id === key);
    if (present.some(({ id }) => id === candidate.id)) return false;
    if (key === '') return expiresAt === 0 || (candidate.expiresAt ?? 0) < expiresAt;
    // A member that has taken over the name uses a renewed key before its announcement arrives.
    return hasKey || present.every(({ id }) => id === key && sharing === 'own');
  }

  #index(): void {
    const removed = new Set<string | undefined>(this.#revocations.map(({ member }) => member));
    const byName = new Map<string, Announcement[]>();
    for (const announcement of this.#announcements ?? []) {
      const { name, member } = announcement;
      if (removed.has(member)) continue;
      if (byName.get(name)?.push(announcement) === undefined) byName.set(name, [announcement]);
    }
    this.#byName = byName;
  }

  #candidateFor(certificate: PresentedCertificate): Candidate {
    const { fingerprint256: fingerprint } = certificate;
    const cached = this.#candidates.get(fingerprint);
    if (cached !== undefined) return cached;
    if (this.#candidates.size >= CANDIDATES_MAX) this.#candidates.clear();
    const candidate = this.#examine(certificate);
    this.#candidates.set(fingerprint, candidate);
    return candidate;
  }

  #examine(certificate: PresentedCertificate): Candidate {
    const { domain, peerRules } = this.#material;
    if (domain !== undefined) {
      const named = identityIn(certificate, domain);
      if (named?.kind !== 'node') return { node: undefined, user: named, name: '', id: '' };
      return { node: named, user: undefined, name: named.nodeId, id: String(named.since ?? 0) };
    }
    // A certificate may have several common names, although the declared type allows only one.
    const given: string | readonly string[] | undefined = certificate.subject?.CN;
    const commonName = typeof given === 'string' ? given : '';
    const nodeId = isNodeId(commonName) ? commonName : ('node' as NodeId);
    const mayBeNode = isForServers(certificate) && meetsPeerRules(certificate, peerRules);
    const mayBeUser = commonName !== '' && !isFromPeerCaOnly(certificate, peerRules);
    return {
      node: mayBeNode ? { kind: 'node', domain: NO_DOMAIN, role: 'voter', nodeId } : undefined,
      user: mayBeUser ? { kind: 'user', domain: NO_DOMAIN, user: commonName } : undefined,
      name: nameDigest(given),
      id: mayBeNode ? keyDigest(certificate) : '',
      expiresAt: mayBeNode ? expiryOf(certificate) : 0,
    };
  }
}
