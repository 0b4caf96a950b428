/**
 * Revokes a node's certificate when the node is removed, and reinstates it when the node is added back, whichever API
 * made the request. It runs on the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { changeAuth, readAuth } from '../../api/access/auth-store.ts';
import { UnknownNodeError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { nameDigest } from '../../io/tls/node-certificates.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { AuthChange, ShutOutNode } from '../../model/auth.ts';
import type { NodeId } from '../../model/ids.ts';
import {
  type AnnouncedCertificate,
  announcedCertificate,
  mayShareCertificate,
  revocationChange,
  type StoredRevocation,
  storedRevocations,
} from '../../model/node-certificate.ts';
import type { MemberView } from '../../model/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { sharedCertificateText } from '../../model/removal.ts';
import { TAG_CLUSTER_ID, TAG_ROLE } from '../../model/tags.ts';
import type { MembershipChanges } from '../local-node-handle.ts';

/** How long a removed node keeps its certificate so that it can hand over its shards. */
const HAND_OVER_MS = 1_000;
const HAND_OVER_POLL_MS = 20;

export interface RevocationDependencies {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly store: StoreAccess;
  readonly identity: Pick<TlsIdentity, 'material'>;
  /** Returns true if the log has excluded the member with this node ID. */
  readonly isExcluded: (node: NodeId) => boolean;
  readonly logger: Logger;
}

export class NodeRevocation implements MembershipChanges {
  readonly #deps: RevocationDependencies;
  /** The number of changes in progress. While there are any, the log and the revocations may disagree. */
  #changes = 0;

  constructor(deps: RevocationDependencies) {
    this.#deps = deps;
  }

  /** Revokes the certificate after the removal, because the node needs it to give up its vote and its shards. */
  async remove(node: NodeId, by: string, removeMember: () => Promise<unknown>): Promise<void> {
    this.#changes += 1;
    try {
      await removeMember().catch((error: unknown) => {
        // A retry completes a removal that was interrupted before the revocation.
        if (!(error instanceof UnknownNodeError && this.#lacksRecord(node))) throw error;
      });
      await this.#untilHandedOver(node);
      await this.#revoke(node, by);
    } finally {
      this.#changes -= 1;
    }
  }

  /** Reinstates the certificate before the node is added, because the node needs it to join. */
  async add(node: NodeId, addMember: (node: NodeId) => Promise<unknown>): Promise<void> {
    const { handle, store } = this.#deps;
    if (handle.view().leader !== handle.view().id) return void (await addMember(node));
    this.#changes += 1;
    try {
      const { shutOut } = await readAuth(store);
      const member = this.#runningHolder(node, shutOut);
      if (member === undefined) return void (await addMember(node));
      const records = this.#recordsAgainst(member, shutOut);
      if (records.length > 0 && !this.#isOwnCa) await this.#revokePredecessors(member, '');
      for (const record of records) await changeAuth(store, { kind: 'letInNode', node: record });
      // A node that does not vote is a new member after a restart, so only its certificate was in the way.
      const isDone = records.length > 0 && member.tags.get(TAG_ROLE) !== 'voter' && !this.#isRemoved(member);
      if (!isDone) await addMember(member.name as NodeId);
    } finally {
      this.#changes -= 1;
    }
  }

  /**
   * Brings the revocations up to date with the members. A removal may have been interrupted or made by an older
   * version, a removed member may have renewed its certificate, and the others may have replaced a shared one.
   */
  async update(): Promise<void> {
    const { handle, store } = this.#deps;
    const { id, leader, members } = handle.view();
    if (leader !== id) return;
    // `force-new-cluster` excludes the members of the previous cluster, which keep their certificates.
    const clusterId = members.find(({ name }) => name === id)?.tags.get(TAG_CLUSTER_ID);
    const isMissing = (member: MemberView, shutOut: readonly ShutOutNode[]): boolean =>
      this.#changes === 0 &&
      member.tags.get(TAG_CLUSTER_ID) === clusterId &&
      this.#isRemoved(member) &&
      !this.#isRecorded(member, shutOut);
    for (const member of members.filter((one) => isMissing(one, store.auth.shutOut)))
      if (isMissing(member, (await readAuth(store)).shutOut)) await this.#revoke(member.name as NodeId, '');
    const retired = storedRevocations(store.auth.shutOut).find((revocation) => this.#isRetired(revocation));
    if (retired !== undefined && this.#changes === 0)
      await changeAuth(store, revocationChange({ ...retired, name: '', sharing: 'own' }));
  }

  get #isOwnCa(): boolean {
    return this.#deps.identity.material.domain === undefined;
  }

  #member(node: NodeId): MemberView | undefined {
    return this.#deps.handle.view().members.find(({ name }) => name === node);
  }

  #isRemoved({ name, raft, memberId }: MemberView): boolean {
    return raft === '' && memberId !== undefined && this.#deps.isExcluded(name as NodeId);
  }

  #lacksRecord(node: NodeId): boolean {
    const [member, { shutOut }] = [this.#member(node), this.#deps.store.auth];
    if (member !== undefined) return this.#isRemoved(member) && !this.#isRecorded(member, shutOut);
    const records = this.#isOwnCa ? storedRevocations(shutOut) : shutOut;
    return this.#deps.isExcluded(node) && !records.some((record) => record.node === node);
  }

  #isRecorded(member: MemberView, shutOut: readonly ShutOutNode[]): boolean {
    if (!this.#isOwnCa) return this.#recordsAgainst(member, shutOut).length > 0;
    const { id = '' } = certificateOf(member);
    return storedRevocations(shutOut).some((one) => one.member === member.memberId && one.key === id);
  }

  /** Returns true if the members that shared the key have replaced it. */
  #isRetired({ sharing, name, key }: StoredRevocation): boolean {
    if (sharing !== 'shared' || key === '') return false;
    const present = this.#deps.handle.view().members.filter((one) => isPresent(one) && !this.#isRemoved(one));
    const sameName = present.map(certificateOf).filter((one) => one.name === name);
    return sameName.length > 0 && sameName.every(({ id = key }) => id !== key);
  }

  /** Returns the records that apply to the member's current certificate, but not those of its predecessors. */
  #recordsAgainst(member: MemberView, shutOut: readonly ShutOutNode[]): NodeId[] {
    const { id } = certificateOf(member);
    if (!this.#isOwnCa)
      return shutOut.flatMap(({ node, before }) => (node === member.name && Number(id ?? 0) < before ? node : []));
    return storedRevocations(shutOut)
      .filter((one) => one.member === member.memberId || (one.key === id && one.sharing === 'own'))
      .map(({ record }) => record);
  }

  /** Returns the running member with this ID or, if it has restarted under a random ID, with its revoked key. */
  #runningHolder(node: NodeId, shutOut: readonly ShutOutNode[]): MemberView | undefined {
    const running = this.#deps.handle.view().members.filter((one) => one.status === 'alive' || one.isRemoved === true);
    const records = storedRevocations(shutOut).filter((one) => one.node === node && one.sharing === 'own');
    return (
      running.find(({ name }) => name === node) ??
      running.find((member) => this.#isOwnCa && records.some(({ key }) => key === certificateOf(member).id))
    );
  }

  async #untilHandedOver(node: NodeId): Promise<void> {
    const ownsShards = (): boolean =>
      this.#deps.handle.view().shardMap?.owners.some((one) => one.node === node) === true;
    for (const deadline = performance.now() + HAND_OVER_MS; ownsShards() && performance.now() < deadline; )
      await sleep(HAND_OVER_POLL_MS);
  }

  async #revoke(node: NodeId, by: string): Promise<void> {
    const member = this.#member(node);
    // If a lost voter has been replaced under the same ID, the removal was the lost one's.
    const isReplaced = member?.memberId !== undefined && !this.#deps.isExcluded(node);
    if (member !== undefined && isReplaced && !this.#isOwnCa) return await this.#revokePredecessors(member, by);
    const change: AuthChange = this.#isOwnCa
      ? this.#ownCaRevocation(node, by, isReplaced ? undefined : member)
      : { kind: 'shutOutNode', node, by };
    await changeAuth(this.#deps.store, change);
  }

  /** Revokes the certificates that the built-in CA issued to earlier nodes with this member's ID. */
  async #revokePredecessors(member: MemberView, by: string): Promise<void> {
    const { id: key } = certificateOf(member);
    if (key === undefined) return;
    const revocation = { node: member.name as NodeId, member: '', name: '', key, sharing: 'own', by } as const;
    await changeAuth(this.#deps.store, revocationChange(revocation));
  }

  #ownCaRevocation(node: NodeId, by: string, member: MemberView | undefined): AuthChange {
    const { handle, logger } = this.#deps;
    const announced = announcedCertificate(member?.tags ?? new Map());
    if (announced.name === undefined) {
      const text =
        `the certificate of the removed node ${node} is unknown, so certificates with the common name ${node} are ` +
        'revoked: if it has another name, remove that name from --peer-cert-allowed-cn, or rotate your CA';
      logger.log('warn', 'security', { text });
    }
    const { name = nameDigest(node), id: key = '' } = announced;
    // A stopped member on the same host is an earlier run of the removed node.
    const isOther = (one: MemberView): boolean =>
      one.name !== node && !this.#isRemoved(one) && (isPresent(one) || one.address.host !== member?.address.host);
    const sameName = handle.view().members.filter((one) => certificateOf(one).name === name && isOther(one));
    const sharers = sameName.filter((one) => mayShareCertificate(announced, certificateOf(one))).map((one) => one.name);
    if (sharers.length > 0) logger.log('warn', 'security', { text: sharedCertificateText(node, sharers) });
    const wasShared = storedRevocations(this.#deps.store.auth.shutOut).some(
      (one) => one.member === member?.memberId && one.sharing !== 'own',
    );
    const othersShare = new Set(sameName.map((one) => certificateOf(one).id)).size < sameName.length;
    const sharing = sharers.length > 0 ? 'shared' : wasShared || othersShare ? 'pending' : 'own';
    const coversName = sameName.length === 0 || key === '' || sharing === 'shared';
    return revocationChange({ node, member: member?.memberId ?? '', name: coversName ? name : '', key, sharing, by });
  }
}

function certificateOf({ tags }: MemberView): AnnouncedCertificate {
  return announcedCertificate(tags);
}

function isPresent({ status, raft }: MemberView): boolean {
  return status === 'alive' || status === 'leaving' || raft !== '';
}
