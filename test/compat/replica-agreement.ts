/** Checks that replicas running different versions reach the same state after applying etcd client requests. */
import { until } from '../support/until.ts';
import type { EtcdGateway } from './etcd-gateway.ts';
import type { Findings } from './findings.ts';

interface Response {
  readonly header: { readonly revision: string };
}

/**
 * Sends every kind of write through each node, using a key prefix for this `round`, and then compares the contents of
 * the replicas.
 */
export async function checkReplicasAgree(
  findings: Findings,
  gateways: readonly EtcdGateway[],
  round: string,
): Promise<void> {
  for (const [index, gateway] of gateways.entries()) {
    let attempt = 0;
    // A leader change fails in-flight requests, so each attempt uses its own keys.
    await until(`${round}: node ${index + 1} serves etcd's writes`, async () => {
      attempt += 1;
      try {
        await writeEveryKind(gateway, `${round}/${index}/${attempt}/`);
        return true;
      } catch (error) {
        if (/failed with 50[34]/u.test(String(error))) return false;
        throw error;
      }
    });
  }
  const range = { key: btoa(`${round}/`), range_end: btoa(`${round}0`) };
  const states: unknown[] = [];
  for (const gateway of gateways) {
    // A linearizable read waits until the receiving node has applied all acknowledged writes.
    await until(`${round}: a node serves reads`, async () => (await gateway.post('kv/range', range)).status === 200);
    const { kvs } = await gateway.call('kv/range', { ...range, serializable: true });
    states.push(kvs);
  }
  findings.holds(`${round}: keys were written`, Array.isArray(states[0]), states[0]);
  for (const [index, state] of states.entries()) findings.same(`${round}: keys of node ${index + 1}`, state, states[0]);
}

async function writeEveryKind(gateway: EtcdGateway, prefix: string): Promise<void> {
  const key = (name: string): string => btoa(prefix + name);
  const put = (name: string, more: object = {}): object => ({
    request_put: { key: key(name), value: btoa(name), ...more },
  });
  const all = { key: key(''), range_end: key('~') };
  const grant = async (): Promise<string> =>
    (await gateway.call<{ readonly ID: string }>('lease/grant', { TTL: 3_600 })).ID;
  const kept = await grant();
  const revoked = await grant();
  const first = [put('a'), put('b', { lease: kept }), put('c', { lease: revoked }), put('d/1'), put('d/2')];
  const { header } = await gateway.call<Response>('kv/txn', { success: first });
  await gateway.call('kv/txn', {
    compare: [{ ...all, target: 'VERSION', result: 'EQUAL', version: 1 }],
    success: [
      { request_range: { ...all, sort_order: 'DESCEND', sort_target: 'VALUE', limit: 2 } },
      { request_range: { ...all, revision: header.revision, count_only: true } },
      put('b', { ignore_lease: true, prev_kv: true }),
      { request_delete_range: { key: key('d/'), range_end: key('d0'), prev_kv: true } },
      {
        request_txn: { compare: [{ key: key('a'), target: 'VALUE', value: btoa('other') }], failure: [put('nested')] },
      },
    ],
  });
  await gateway.call('lease/revoke', { ID: revoked });
  // These operations fail when they are applied, and must not change any replica.
  for (const failing of [put('e', { lease: revoked }), { request_range: { ...all, revision: 2 ** 40 } }]) {
    const { status, text } = await gateway.post('kv/txn', { success: [put('never'), failing] });
    if (status !== 400 && status !== 404)
      throw new Error(`a transaction that must be refused failed with ${status}: ${text}`);
  }
}
