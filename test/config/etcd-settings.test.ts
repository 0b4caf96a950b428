/** Tests that etcd's flags, environment variables and configuration file load. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { configText } from '../../cmd/funknode/commands/config.ts';
import { configOf, loadTestSettings, problemsOf, type TestSources } from './given-settings.ts';

const COMMON = {
  name: 'a',
  'initial-cluster': 'a=https://10.0.0.1:2380',
  'listen-client-urls': 'https://127.0.0.1:2379,https://10.0.0.1:2379',
  'listen-metrics-urls': 'http://127.0.0.1:2381',
  'heartbeat-interval': '100',
  'experimental-initial-corrupt-check': 'true',
  metrics: 'extensive',
  proxy: 'off',
};
const TLS = { 'cert-file': 'c', 'key-file': 'k', 'trusted-ca-file': 'ca', 'client-cert-auth': 'true' };
const PEER_TLS = Object.fromEntries(Object.entries(TLS).map(([name, value]) => [`peer-${name}`, value]));

function inEveryForm(settings: Readonly<Record<string, string>>): TestSources[] {
  const entries = Object.entries(settings);
  const variables = entries.map(([name, value]) => [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`, value]);
  return [
    { argv: entries.map(([name, value]) => `--${name}=${value}`) },
    { argv: entries.flatMap(([name, value]) => (value === 'true' ? [`--${name}`] : [`--${name}`, value])) },
    { argv: ['--env-prefix', 'ETCD'], environment: Object.fromEntries(variables) },
    { yaml: JSON.stringify(settings) },
  ];
}

it("etcd's settings load from every source, with one warning for each tuning option", () => {
  const sections = {
    'client-transport-security': TLS,
    'peer-transport-security': { ...TLS, 'allowed-cn': ['a', 'b'] },
  };
  const flat = inEveryForm({ ...COMMON, ...TLS, ...PEER_TLS, 'peer-cert-allowed-cn': 'a,b' });
  for (const sources of [...flat, { yaml: JSON.stringify({ ...COMMON, ...sections }) }]) {
    const { unknown, warnings } = loadTestSettings(sources);
    assert.deepEqual(unknown, []);
    assert.equal(warnings.filter((text) => text.includes('has no effect')).length, 2);
    const config = configOf(sources);
    assert.deepEqual([config.caFile, config.peerCertFile, config.peerCertAllowedCn], ['ca', 'c', ['a', 'b']]);
    assert.equal(config.endpoints.client.bind.host, '10.0.0.1');
    assert.deepEqual(config.extraClientEndpoints, [{ host: '127.0.0.1', port: 2379 }]);
  }
});

it('a security option that cannot be honored is an error', () => {
  const restrictive = { 'client-crl-file': 'crl', 'auto-tls': 'true', 'host-whitelist': 'a', 'cipher-suites': 'RC4' };
  for (const [name, value] of Object.entries({ ...restrictive, ...TLS, ...PEER_TLS, 'peer-cert-allowed-cn': 'a' }))
    for (const sources of inEveryForm({ [name]: value })) assert.notDeepEqual(problemsOf(sources), [], name);
  const two = { ...COMMON, ...TLS, 'initial-cluster': 'a=https://10.0.0.1:2380,b=https://10.0.0.2:2380' };
  assert.match(problemsOf({ yaml: JSON.stringify(two) }).join(), /--keyring-file/);
});

it('a trusted CA makes client certificates mandatory, as in etcd', () => {
  for (const sources of inEveryForm({ ...COMMON, ...TLS, 'client-cert-auth': 'false' }))
    assert.equal(configOf(sources).clientCertAuth, true);
});

it('unread variables are reported', () => {
  const { warnings } = loadTestSettings({ environment: { ETCD_CERT_FILE: 'c', ETCD_VERSION: '3' } });
  assert.match(warnings.join('\n'), /^ETCD_CERT_FILE: .*--env-prefix ETCD/);
});

it('an https URL in any position asks for TLS', () => {
  const url = 'https://127.0.0.1:2390';
  for (const flag of ['--listen-client-urls', '--listen-client-http-urls'])
    for (const urls of [url, `http://10.0.0.1:2391,${url}`])
      assert.equal(configOf({ argv: [flag, urls] }).httpsUrl, url);
  assert.equal(configOf({ argv: ['--listen-peer-urls', url] }).httpsUrl, url);
  assert.equal(configOf({ argv: ['--listen-client-urls', 'http://127.0.0.1:2390'] }).httpsUrl, undefined);
});

it('`funknode config` prints structured values', () => {
  const argv = ['--auto-compaction-retention=1h', '--cidrs-allowed=127.0.0.0/8', '--extra-client-endpoints=[::1]:1'];
  const text = configText(loadTestSettings({ argv }), false);
  for (const row of [/retention +3600000ms/, /allowed +127\.0\.0\.0\/8/, /endpoints +\[::1\]:1/])
    assert.match(text, row);
});
