/**
 * Revokes a node's certificate when the node is removed, and reinstates it when the node is added back, whichever API
 * made the request. It runs on the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { changeAuth, readAuth } from '../../api/access/auth-store.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { nameDigest } from '../../io/tls/node-certificates.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { AuthChange, ShutOutNode } from '../../model/auth.ts';
import type { NodeId } from '../../model/ids.ts';
import {
  announcedCertificate,
  mayShareCertificate,
  revocationChange,
  storedRevocations,
} from '../../model/node-certificate.ts';
import type { MemberView } from '../../model/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { sharedCertificateText } from '../../model/removal.ts';
import { TAG_ROLE } from '../../model/tags.ts';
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
      await removeMember();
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
      for (const record of records) await changeAuth(store, { kind: 'letInNode', node: record });
      // A node that does not vote is a new member after a restart, so only its certificate was in the way.
      const isDone = records.length > 0 && member.tags.get(TAG_ROLE) !== 'voter' && !this.#isRemoved(member);
      if (!isDone) await addMember(member.name as NodeId);
    } finally {
      this.#changes -= 1;
    }
  }

  /**
   * Revokes the certificates of removed members that still have a valid one. The removal may have been interrupted or
   * made by an older version, or the member may have announced its certificate later.
   */
  async revokeMissing(): Promise<void> {
    const { handle, store } = this.#deps;
    const { id, leader, members } = handle.view();
    if (leader !== id) return;
    const isMissing = (member: MemberView, shutOut: readonly ShutOutNode[]): boolean =>
      this.#changes === 0 && this.#isRemoved(member) && !this.#isRecorded(member, shutOut);
    for (const member of members.filter((one) => isMissing(one, store.auth.shutOut)))
      if (isMissing(member, (await readAuth(store)).shutOut)) await this.#revoke(member.name as NodeId, '');
  }

  get #isOwnCa(): boolean {
    return this.#deps.identity.material.domain === undefined;
  }

  #isRemoved({ name, raft, memberId }: MemberView): boolean {
    return raft === '' && memberId !== undefined && this.#deps.isExcluded(name as NodeId);
  }

  #isRecorded(member: MemberView, shutOut: readonly ShutOutNode[]): boolean {
    if (!this.#isOwnCa) return this.#recordsAgainst(member, shutOut).length > 0;
    const { id = '' } = announcedCertificate(member.tags);
    return storedRevocations(shutOut).some((one) => one.member === member.memberId && one.key === id);
  }

  /** Returns the records that apply to the member's current certificate, but not those of its predecessors. */
  #recordsAgainst({ name, memberId, tags }: MemberView, shutOut: readonly ShutOutNode[]): NodeId[] {
    const { id } = announcedCertificate(tags);
    if (!this.#isOwnCa)
      return shutOut.flatMap(({ node, before }) => (node === name && Number(id ?? 0) < before ? node : []));
    return storedRevocations(shutOut)
      .filter(({ member, key, isShared }) => member === memberId || (key === id && !isShared))
      .map(({ record }) => record);
  }

  /** Returns the running member with this ID or, if it has restarted under a random ID, with its revoked key. */
  #runningHolder(node: NodeId, shutOut: readonly ShutOutNode[]): MemberView | undefined {
    const running = this.#deps.handle.view().members.filter((one) => one.status === 'alive' || one.isRemoved === true);
    const keys = storedRevocations(shutOut).flatMap((one) => (one.node === node && !one.isShared ? one.key : []));
    return (
      running.find(({ name }) => name === node) ??
      running.find(({ tags }) => keys.some((key) => key === announcedCertificate(tags).id))
    );
  }

  async #untilHandedOver(node: NodeId): Promise<void> {
    const ownsShards = (): boolean =>
      this.#deps.handle.view().shardMap?.owners.some((one) => one.node === node) === true;
    for (const deadline = performance.now() + HAND_OVER_MS; ownsShards() && performance.now() < deadline; )
      await sleep(HAND_OVER_POLL_MS);
  }

  async #revoke(node: NodeId, by: string): Promise<void> {
    const change: AuthChange = this.#isOwnCa ? this.#ownCaRevocation(node, by) : { kind: 'shutOutNode', node, by };
    await changeAuth(this.#deps.store, change);
  }

  #ownCaRevocation(node: NodeId, by: string): AuthChange {
    const { handle, logger } = this.#deps;
    const { members } = handle.view();
    const member = members.find(({ name }) => name === node);
    const announced = announcedCertificate(member?.tags ?? new Map());
    if (announced.name === undefined) {
      const text =
        `the certificate of the removed node ${node} is unknown, so certificates with the common name ${node} are ` +
        'revoked: if it has another name, remove that name from --peer-cert-allowed-cn, or rotate your CA';
      logger.log('warn', 'security', { text });
    }
    const remaining = members.filter((one) => one !== member && !this.#isRemoved(one));
    const sharers = remaining.filter(({ tags }) => mayShareCertificate(announced, announcedCertificate(tags)));
    const names = sharers.map(({ name }) => name);
    if (names.length > 0) logger.log('warn', 'security', { text: sharedCertificateText(node, names) });
    const { name = nameDigest(node), id: key = '' } = announced;
    const isNameShared = remaining.some(({ tags }) => announcedCertificate(tags).name === name);
    return revocationChange({
      node,
      member: member?.memberId ?? '',
      name: isNameShared && key !== '' ? '' : name,
      key,
      isShared: sharers.length > 0,
      by,
    });
  }
}
