import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { configText } from '../../cmd/funknode/commands/config.ts';
import { gatherSettings } from '../../cmd/funknode/settings.ts';
import type { NodeId, DataId } from '../../src/model/ids.ts';
import { toClusterConfig } from '../../src/config/cluster-config.ts';
import {
  ConfigError,
  configWarnings,
  type NodeConfig,
  type NodeOptions,
  resolveNodeConfig,
} from '../../src/config/node-config.ts';
import { readGossipKeys } from '../../src/config/gossip-keys.ts';
import { writeKeyringFile } from '../../src/io/storage/keyring-file.ts';
import { validateSerfConfig } from '../../src/core/serf/config.ts';
import { tempDir } from '../support/temp-dir.ts';
import { reportedMode } from '../tools/platform-needs.ts';

const K1 = Buffer.alloc(16, 1).toString('base64');
const K2 = Buffer.alloc(32, 2).toString('base64');
const folder = tempDir('keyring');

function fileWith(text: string | Uint8Array): string {
  const path = join(folder, `ring-${Math.abs(text.length)}-${Buffer.from(text).toString('hex').slice(0, 24)}.json`);
  writeFileSync(path, text);
  return path;
}

function resolve(options: NodeOptions): NodeConfig {
  return resolveNodeConfig({ interface: '127.0.0.1', ...options });
}

function problemOf(options: NodeOptions): string {
  try {
    resolve(options);
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    return error.problems.join('\n');
  }
  return '';
}

function gossipOf(config: NodeConfig): ReturnType<typeof toClusterConfig>['serf'] {
  const identity = { nodeId: 'n1' as NodeId, dataId: '0'.repeat(16) as DataId };
  const start = { startedAt: 0, startedWallMs: 0, hasReleaseHook: false, hasAcquireHook: false, startsLoading: false };
  return toClusterConfig(config, identity, { host: '127.0.0.1', port: 7946 }, start).serf;
}

describe('gossip keys', () => {
  it('are read from an option or from a Serf keyring file, with the primary key first', () => {
    const { swim, hasKeyringFile } = gossipOf(resolve({ encrypt: K1 }));
    assert.deepEqual([swim.keys.map((key) => Buffer.from(key).toString('base64')), hasKeyringFile], [[K1], false]);
    const path = fileWith(JSON.stringify([K2, K1], null, 2));
    const fromFile = gossipOf(resolve({ keyringFile: path, gossipVerifyIncoming: false, label: 'blue' }));
    assert.deepEqual(
      fromFile.swim.keys.map((key) => Buffer.from(key).toString('base64')),
      [K2, K1],
    );
    assert.ok(fromFile.hasKeyringFile && !fromFile.swim.verifyIncoming && fromFile.swim.verifyOutgoing);
    assert.equal(fromFile.swim.label, 'blue');
    assert.deepEqual(validateSerfConfig(fromFile), []);
    assert.deepEqual(gossipOf(resolve({})).swim.keys, []);
  });

  it('are read again at startup, because the file may have changed', () => {
    const path = fileWith(JSON.stringify([K1]));
    const config = resolve({ keyringFile: path });
    writeFileSync(path, JSON.stringify([K2]));
    assert.equal(gossipOf(config).swim.keys[0]?.length, 32);
    writeFileSync(path, '[]');
    assert.throws(() => gossipOf(config), /contains no keys/);
  });

  it('are rejected if invalid, with an error that describes the format but does not reveal them', () => {
    for (const [encrypt, said] of [
      ['c2VjcmV0', /base64-encoded key of 16, 24 or 32 bytes \(it has 6 bytes\)/],
      ['secret-word', /it is not base64; create a key with "funkctl keygen"/],
    ] as const) {
      assert.match(problemOf({ encrypt }), said);
      assert.ok(!problemOf({ encrypt }).includes(encrypt));
    }
    for (const [text, said] of [
      ['', /is not JSON/],
      ['hush', /is not JSON/],
      ['{}', /is not a list/],
      ['[]', /contains no keys/],
      ['["hush"]', /key 1 cannot be used: key size must be/],
      [`["${K1}", 7]`, /key 2 cannot be used: is not base64/],
      [JSON.stringify(Array.from({ length: 65 }, () => K1)), /has 65 keys; at most 64 are allowed/],
    ] as const) {
      const problem = problemOf({ keyringFile: fileWith(text) });
      assert.match(problem, said);
      assert.ok(!/hush/.test(problem));
    }
    assert.match(
      problemOf({ keyringFile: join(folder, 'nowhere.json') }),
      /keyringFile: .*nowhere.json cannot be read: ENOENT/,
    );
  });

  it('can be read from a file saved by a Windows editor', () => {
    const text = `\ufeff${JSON.stringify([K1], null, 2)}`.replaceAll('\n', '\r\n');
    const keysIn = (keyringFile: string): unknown => readGossipKeys({ encrypt: undefined, keyringFile });
    const plain = keysIn(fileWith(JSON.stringify([K1])));
    assert.deepEqual(keysIn(fileWith(text)), plain);
    assert.deepEqual(keysIn(fileWith(Buffer.from(text, 'utf16le'))), plain);
  });

  it('cannot be set both as an option and in a file, and related options require their prerequisites', () => {
    const keyringFile = fileWith(JSON.stringify([K1]));
    assert.match(problemOf({ encrypt: K1, keyringFile }), /one or the other, not both/);
    assert.match(problemOf({ gossipVerifyIncoming: false }), /gossipVerifyIncoming: requires a key/);
    assert.match(problemOf({ gossipVerifyOutgoing: false }), /gossipVerifyOutgoing: requires a key/);
    assert.match(problemOf({ skipInboundLabelCheck: true }), /requires label/);
    assert.match(problemOf({ label: 'ä'.repeat(200) }), /is 400 bytes long; at most 255/);
    assert.match(problemOf({ label: 'x'.repeat(256) }), /1 to 255 bytes/);
  });

  it('are hidden when settings are printed, and suppress the warning about unencrypted gossip', () => {
    const flags = [
      { key: 'encrypt', flag: '--encrypt', value: K1 },
      { key: 'interface', flag: '--interface', value: '127.0.0.1' },
    ] as const;
    for (const asJson of [false, true]) {
      const text = configText(gatherSettings({ flags, environment: {}, file: undefined }), asJson);
      assert.ok(text.includes('(hidden)') && !text.includes(K1), text);
    }
    const open = { interface: '127.0.0.1', serfEndpoint: '0.0.0.0:7946' } as const;
    const warned = (options: NodeOptions): boolean =>
      configWarnings(resolve(options)).some((text) => /serf on 0.0.0.0/.test(text));
    assert.ok(warned(open) && warned({ ...open, encrypt: K1, gossipVerifyIncoming: false }));
    assert.ok(!warned({ ...open, encrypt: K1 }));
  });
});

describe('a keyring file', () => {
  it('is replaced atomically, is readable only by its owner, and is left unchanged on failure', async () => {
    const path = join(folder, 'written.json');
    await writeKeyringFile(path, [K1]);
    await writeKeyringFile(path, [K2, K1]);
    assert.equal(await readFile(path, 'utf8'), `[\n  "${K2}",\n  "${K1}"\n]`);
    assert.equal((await stat(path)).mode & 0o777, reportedMode(0o600));
    await assert.rejects(writeKeyringFile(join(folder, 'no', 'such', 'folder.json'), [K1]), /ENOENT/);
    // If the target is a directory, the rename fails and the temporary file is removed.
    await assert.rejects(writeKeyringFile(folder, [K1]));
    const rest = [...(await readdir(folder)), ...(await readdir(join(folder, '..')))];
    assert.deepEqual(
      rest.filter((name) => name.endsWith('.tmp') && name.includes('funk-keyring-')),
      [],
    );
  });
});
