/** Tests which member of a standalone etcd a node calls and watches when one of them is unusable. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { status } from '@grpc/grpc-js';
import type { EtcdResponse, EtcdInput } from '../../../src/core/etcd-backend/messages.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { EtcdLink } from '../../../src/io/etcd-client/etcd-link.ts';
import { until } from '../../support/until.ts';
import { FakeEtcdMember } from './fake-etcd-member.ts';

const RANGE = { from: '/a/', to: '/a0' };
/** Each link orders the members differently, and this many links cover every order. */
const LINKS = 8;

class LinkClient implements Disposable {
  readonly told: EtcdInput[] = [];
  readonly log: readonly string[];
  readonly #link: EtcdLink;
  readonly #answers: Map<number, (answer: EtcdResponse) => void> = new Map();

  private constructor(log: readonly string[], open: (post: (input: EtcdInput) => void) => EtcdLink) {
    this.log = log;
    this.#link = open((input) => {
      this.told.push(input);
      if (input.kind === 'etcdResponse') this.#answers.get(input.id)?.(input.response);
    });
  }

  static async open(members: readonly FakeEtcdMember[]): Promise<LinkClient> {
    let post: (input: EtcdInput) => void = () => undefined;
    const log: string[] = [];
    const logger: Logger = { log: (_level, _event, { text }) => void log.push(String(text)), child: () => logger };
    const link = await EtcdLink.open({ endpoints: members.map(({ url }) => url) }, (input) => post(input), logger);
    return new LinkClient(log, (onInput) => {
      post = onInput;
      return link;
    });
  }

  ask(): Promise<EtcdResponse> {
    const ask = this.#answers.size + 1;
    return new Promise((resolve) => {
      this.#answers.set(ask, resolve);
      this.#link.perform({ kind: 'requestEtcd', id: ask, request: { kind: 'range', range: RANGE, limit: 1 } });
    });
  }

  watch(fromRevision: number): void {
    this.#link.perform({ kind: 'watchEtcd', watch: 1, range: RANGE, fromRevision });
  }

  [Symbol.dispose](): void {
    this.#link[Symbol.dispose]();
  }
}

describe('the link to a standalone etcd', () => {
  it('falls back to another member when one is a learner or does not respond', async () => {
    await using good = await FakeEtcdMember.start(1);
    await using bad = await FakeEtcdMember.start(1);
    const asked = async (links: number): Promise<void> => {
      for (let at = 0; at < links; at++) {
        using asker = await LinkClient.open([bad, good]);
        // The first request also waits while the endpoints are compared, so it can time out on a busy machine.
        if (bad.isSilent) await asker.ask();
        assert.equal((await asker.ask()).kind, 'range');
      }
    };
    // This is the error from etcd 3.6. Older versions return UNAVAILABLE.
    bad.refusal = { code: status.FAILED_PRECONDITION, details: 'etcdserver: rpc not supported for learner' };
    await asked(LINKS);
    bad.isSilent = true;
    await asked(2);
  });

  it('returns etcd’s rejection, and explains who needed which permission', async () => {
    await using member = await FakeEtcdMember.start(1);
    member.refusal = { code: status.PERMISSION_DENIED, details: 'etcdserver: permission denied' };
    using asker = await LinkClient.open([member]);
    const reason =
      'etcdserver: permission denied: a node without a certificate needs permission to read the keys from /a/ up to /a0';
    assert.deepEqual(await asker.ask(), { kind: 'failed', reason, isRefused: true });
  });

  it('sends no requests if the endpoints belong to two etcd clusters', async () => {
    await using one = await FakeEtcdMember.start(1);
    await using other = await FakeEtcdMember.start(2);
    using asker = await LinkClient.open([one, other]);
    const answer = await asker.ask();
    assert.ok(answer.kind === 'failed' && answer.isRefused);
    assert.match(answer.reason, /belong to different etcd clusters: check --etcd-endpoints/);
    for (const { url } of [one, other]) assert.ok(answer.reason.includes(new URL(url).host));
  });

  it('uses the etcd cluster that most of the endpoints belong to', async () => {
    await using stranger = await FakeEtcdMember.start(2);
    await using one = await FakeEtcdMember.start(1);
    await using other = await FakeEtcdMember.start(1);
    for (let at = 0; at < LINKS; at++) {
      using asker = await LinkClient.open([stranger, one, other]);
      await until('it responds', async () => (await asker.ask()).kind === 'range', 60_000);
    }
    assert.equal(stranger.reads, 0);
  });

  it('ignores a late endpoint from another etcd cluster, and reports that when no other member responds', async () => {
    await using good = await FakeEtcdMember.start(1);
    await using late = await FakeEtcdMember.start(2);
    late.isSilent = true;
    using asker = await LinkClient.open([good, late]);
    await until('it responds', async () => (await asker.ask()).kind === 'range', 60_000);
    late.isSilent = false;
    good.isSilent = true;
    const isReported = async (): Promise<boolean> => {
      assert.equal((await asker.ask()).kind, 'failed');
      return asker.log.some((text) => text.startsWith(`${new URL(late.url).host} belongs to a different cluster`));
    };
    await until('it is reported', isReported, 60_000);

    using alone = await LinkClient.open([good, good]);
    assert.equal((await alone.ask()).kind, 'failed');
    good.isSilent = false;
    await until('it responds', async () => (await alone.ask()).kind === 'range', 60_000);
  });

  it('resumes a watch from the same revision on another member', async () => {
    const members = [await FakeEtcdMember.start(1), await FakeEtcdMember.start(1)];
    using asker = await LinkClient.open(members);
    await asker.ask();
    asker.watch(6);
    const watched = (): FakeEtcdMember | undefined => members.find(({ watchedFrom }) => watchedFrom.length > 0);
    await until('one is watched', () => watched() !== undefined || 'none is', 5_000);
    const first = watched() as FakeEtcdMember;
    const second = members.find((member) => member !== first) as FakeEtcdMember;
    first.notifyWatchers('/a/x', 8);
    const events = (): number => asker.told.filter(({ kind }) => kind === 'etcdEvents').length;
    await until('it has told', () => events() === 1 || 'nothing', 5_000);
    // The watch neither fails nor closes. Only other unanswered requests reveal that the member has hung.
    first.isSilent = true;
    assert.equal((await asker.ask()).kind, 'range');
    await until('the other is watched', () => second.watchedFrom.length > 0 || 'it is not', 5_000);
    assert.deepEqual(second.watchedFrom, [9]);
    second.notifyWatchers('/a/y', 9);
    await until('it tells', () => events() === 2 || 'nothing', 5_000);
    assert.ok(!asker.told.some(({ kind }) => kind === 'etcdWatchEnded'), 'the core need not know');
    for (const member of members) await member[Symbol.asyncDispose]();
  });

  it('immediately watches another member when the first one stops, even right after the watch started', async () => {
    for (let round = 0; round < 3; round++) {
      await using one = await FakeEtcdMember.start(1);
      await using other = await FakeEtcdMember.start(1);
      const members = [one, other];
      using asker = await LinkClient.open(members);
      await asker.ask();
      asker.watch(6);
      const watched = (): FakeEtcdMember | undefined => members.find(({ watchedFrom }) => watchedFrom.length > 0);
      await until('one is watched', () => watched() !== undefined || 'none is', 5_000);
      const first = watched() as FakeEtcdMember;
      const second = members.find((member) => member !== first) as FakeEtcdMember;
      await first[Symbol.asyncDispose]();
      await until('the other is watched', () => second.watchedFrom.length > 0 || 'it is not', 5_000);
      assert.deepEqual(second.watchedFrom, [6]);
    }
  });
});
