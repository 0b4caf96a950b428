/** Tests what operators are told before and after a certificate in a node's chain expires. */
import assert from 'node:assert/strict';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { certificateTime } from '../../../src/io/tls/certificate-time.ts';
import { CA, type Issued, issue, leafFor, reissue } from '../../io/tls/openssl-authority.ts';
import { skipWithout } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { EveryKind, fetchPage, WAIT_MS } from './support/every-kind.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const pemOf = ({ certFile }: Issued): string => readFileSync(certFile, 'utf8');

describe('certificate expiry', { skip: skipWithout('openssl') }, () => {
  it('covers the CAs that a node depends on, and no others', () => {
    const directory = tempDir('chain');
    const now = Math.floor(Date.now() / 1_000) * 1_000;
    const root = issue(directory, 'root', { extensions: CA });
    const ca = issue(directory, 'issuing', { by: root, extensions: CA });
    const caUntil = (days: number): string => {
      reissue(ca, root, now - 3_000 * DAY_MS, now + days * DAY_MS);
      return pemOf(ca);
    };
    const leaf = pemOf(issue(directory, 'n1', { by: ca }));
    const direct = pemOf(issue(directory, 'n2', { by: root }));
    const old = caUntil(2);
    const renewed = caUntil(100);
    const daysLeft = (certificate: string, authorities: string[], forClients = certificate): string => {
      const material = { certificate, authorities, forClients: { certificate: forClients, key: '' } };
      const { leftMs, isOverdue } = certificateTime(material, now);
      return `${Math.round(leftMs / DAY_MS)}${isOverdue ? ', overdue' : ''}`;
    };
    assert.equal(daysLeft(leaf + old, [pemOf(root)]), '2, overdue');
    assert.equal(daysLeft(leaf, [old]), '2, overdue');
    assert.equal(daysLeft(direct, [pemOf(root)], leaf + old), '2, overdue');
    assert.equal(daysLeft(leaf, [old, renewed]), '30');
    assert.equal(daysLeft(direct, [old, pemOf(root)]), '30');
  });

  it('is reported by check, the metrics, /readyz and failed connections', async (t) => {
    await using cluster = new EveryKind('an own CA');
    const { directory, ca } = cluster;
    const node = await cluster.add('n1');
    const check = async (...args: string[]): Promise<string> =>
      /^.*\bcertificates:.*$/m.exec((await cluster.tryFunkctl('n1', 'check', ...args)).out)?.[0] ?? '';
    const connectError = async (trusted: Issued, { certFile, keyFile }: Issued): Promise<string> =>
      (await node.ctl(['--ca-file', trusted.certFile, '--cert-file', certFile, '--key-file', keyFile, 'status'])).err;

    await t.test('the default thresholds suit a certificate for 72 hours', async () => {
      const own = issue(directory, 'n1', { by: ca });
      for (const [hoursLeft, grade] of [
        [5, /CRIT/],
        [17, /WARN/],
        [71, /OK/],
      ] as const) {
        const endsAt = Date.now() + hoursLeft * HOUR_MS;
        reissue(own, ca, endsAt - 72 * HOUR_MS, endsAt);
        await cluster.funkctl('n1', 'reload');
        assert.match(await check(), grade);
      }
      assert.match(await check('--certificate', '20d:7d'), /CRIT/);
    });

    await t.test("a wrong CA, and a client's unusable certificate", async () => {
      const other = issue(directory, 'other', { extensions: CA });
      const user = issue(directory, 'ann', { by: other, extensions: leafFor('clientAuth') });
      assert.match(
        await connectError(other, user),
        /cannot connect.*issued by "CN=issuer", which the client does not trust/,
      );
      assert.match(await connectError(ca, user), /client's certificate from "CN=other" was rejected/);
      reissue(user, ca, Date.now() - DAY_MS, Date.now() - HOUR_MS);
      assert.match(await connectError(ca, user), /client's certificate expired on/);
    });

    await t.test('an intermediate CA', async () => {
      const intermediate = issue(directory, 'intermediate', { by: ca, extensions: CA });
      const own = issue(directory, 'n1', { by: intermediate });
      const leaf = pemOf(own);
      const expireAt = (endsAt: number): void => {
        reissue(intermediate, ca, endsAt - 365 * DAY_MS, endsAt);
        writeFileSync(own.certFile, leaf);
        appendFileSync(own.certFile, pemOf(intermediate));
      };
      const endsAt = Date.now() + HOUR_MS;
      expireAt(endsAt);
      await cluster.funkctl('n1', 'reload');
      assert.match(await check(), /CRIT.*depends on a CA that expires soon: "CN=intermediate"/);
      const metrics = await fetchPage(node.ports.http, '/metrics', cluster.root);
      assert.match(metrics, new RegExp(`certificate_end_timestamp_seconds ${Math.floor(endsAt / 1_000)}\n`));
      assert.match(metrics, /funknode_health_problem\{problem="CertificateOverdue"/);

      await node.stop();
      expireAt(Date.now() - HOUR_MS);
      await cluster.start(node);
      const ready = (): Promise<string> => fetchPage(node.ports.http, '/readyz', cluster.anonymous);
      await until('the node has started', async () => (await ready()).includes('Operational'), WAIT_MS);
      assert.match(await ready(), /^503/);
      assert.match(
        (await cluster.tryFunkctl('n1', 'status')).err,
        /cannot connect.*the CA "CN=intermediate", which expired on/,
      );
    });
  });
});
