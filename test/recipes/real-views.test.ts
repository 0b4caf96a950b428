/** Checks views and transactions against a plain model, while another client commits random transactions. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { FunkNode, formatEndpoint } from '../../src/index.ts';
import { coordination, type KeyEntry, type StoreSource } from '../../src/recipes.ts';
import { StoreCluster } from '../peers/etcd-stores.ts';
import { skipWithout } from '../peers/peer.ts';
import { until } from '../support/until.ts';

const TRANSACTIONS = 100;
const DATA = 'data/';
const SERVICE = '.service/s/';
const ELECTION = '.election/e/';
const TEXT_NAMES = ['a', 'b', 'c', 'd', 'e'];
/** Keys are written in Latin-1, so the last two are not valid UTF-8. */
const NAMES = [...TEXT_NAMES, '\xfe', '\xff'];

/** The value of each key, oldest key first. Every value is unique. */
type State = ReadonlyMap<string, string>;

const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64');
const texts = (entries: readonly (KeyEntry | undefined)[]): string => entries.map((entry) => entry?.text).join();
const under = (state: State, prefix: string): string[] =>
  [...state].filter(([key]) => key.startsWith(prefix)).map(([, value]) => value);

/** Writes through the JSON gateway, and returns every state that the store has had. */
async function writeAtRandom(url: string, namespace: string): Promise<State[]> {
  let seed = 1;
  const random = (below: number): number => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % below;
  };
  const states: State[] = [new Map()];
  for (let step = 0; step < TRANSACTIONS; step++) {
    const state = new Map(states.at(-1));
    const success: object[] = [];
    for (const name of [DATA, SERVICE, ELECTION].flatMap((prefix) => NAMES.map((one) => prefix + one))) {
      if (random(2) === 0) continue;
      const key = base64(`${namespace}/${name}`);
      const value = `${step}.${success.length}`;
      const isPut = random(2) === 0;
      // A candidate never changes its value.
      if (isPut && name.startsWith(ELECTION) && state.has(name)) continue;
      if (isPut) state.set(name, value);
      else state.delete(name);
      const operation = isPut ? { request_put: { key, value: base64(value) } } : { request_delete_range: { key } };
      success.splice(random(success.length + 1), 0, operation);
    }
    const response = await fetch(`${url}/v3/kv/txn`, { method: 'POST', body: JSON.stringify({ success }) });
    assert.ok(response.ok, await response.text());
    states.push(state);
  }
  return states;
}

async function checkViews(source: StoreSource, url: string, namespace: string): Promise<void> {
  await using shared = coordination(source, { namespace });
  const views: { name: string; seen: string[]; expected: (state: State) => string; ended: Promise<void> }[] = [];
  const record = <T>(
    name: string,
    values: AsyncIterable<T>,
    show: (value: T) => string,
    expected: (state: State) => string,
  ): void => {
    const seen: string[] = [];
    const consume = async (): Promise<void> => {
      for await (const value of values) seen.push(show(value));
    };
    views.push({ name, seen, expected, ended: consume() });
  };
  const keys = TEXT_NAMES.map((name) => DATA + name);
  const byKey = (state: State): string => keys.map((key) => state.get(key)).join();
  const data = (state: State): string => under(state, DATA).join();
  let isReading = true;
  async function* snapshots(): AsyncGenerator<(KeyEntry | undefined)[]> {
    while (isReading) yield await shared.transaction((tx) => Promise.all(keys.map((key) => tx.get(key))));
  }
  const mirror = await shared.sync(DATA);
  record('transaction', snapshots(), texts, byKey);
  record('sync', mirror.changes(), texts, data);
  record('get', mirror.changes(), () => texts(keys.map((key) => mirror.get(key))), byKey);
  record('sync of all keys', (await shared.sync('')).changes(), texts, data);
  record('track', shared.track('s'), texts, (state) => under(state, SERVICE).join());
  record(
    'leaders',
    shared.leaders('e'),
    (leader) => leader?.text ?? '',
    (state) => under(state, ELECTION)[0] ?? '',
  );

  try {
    const states = await writeAtRandom(url, namespace);
    record('a later sync', (await shared.sync(DATA)).changes(), texts, data);
    for (const { name, seen, expected } of views) {
      const history = states.map(expected);
      const isDone = (): boolean => seen.at(-1) === history.at(-1) || seen.some((shown) => !history.includes(shown));
      await until(`${name} shows the last state`, isDone);
      let at = 0;
      for (const shown of seen) {
        at = history.indexOf(shown, at);
        assert.ok(at >= 0, `${name} showed ${shown}, which never existed or is older than its previous state`);
      }
    }
  } finally {
    isReading = false;
    await views[0]?.ended;
  }
}

describe('the recipes on a real store', { timeout: 300_000 }, () => {
  const clusterName = `views-${process.pid}`;
  const node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, bootstrap: true });
  const urlOf = (name: string): string => `http://${formatEndpoint(node.view().endpoints.get(name) ?? assert.fail())}`;
  before(() => node.start().then(() => node.ready()));
  after(() => node.stop());

  it('show only states that existed, on an embedded node', () => checkViews(node, urlOf('ep.client'), 'embedded'));

  it('show only states that existed, on a remote node', () =>
    checkViews(urlOf('ep.client'), urlOf('ep.client'), 'remote'));

  it('show only states that existed, on etcd', { skip: skipWithout('etcd') }, async () => {
    await using etcd = await StoreCluster.start('etcd', { members: 1 });
    await checkViews(etcd.urls, etcd.urls[0] ?? '', 'etcd');
  });

  it('recognize the management port', async () => {
    await using shared = coordination(urlOf('ep.clusterfunk.management'), { namespace: 'port' });
    for (const call of [() => shared.lock('a'), () => shared.sync('a')])
      await assert.rejects(call, { code: 'FUNK_STORE_REFUSED', message: /management port, .* client port \(2379/ });
  });
});
