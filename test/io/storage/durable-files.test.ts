/**
 * Tests that the small files of a node and of funkctl survive a power failure, which requires syncing both their
 * contents and their directory entries.
 */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { describe, it, mock } from 'node:test';
import { makeDirectory, prepareDirectory } from '../../../src/io/storage/data-directory.ts';
import { placeLog } from '../../../src/io/storage/log-directory.ts';
import { SystemDisk } from '../../../src/io/storage/system-disk.ts';
import { createCa, issueCertificate, newDomain, newKeyPair } from '../../../src/io/tls/certificate-authority.ts';
import { writeCredential } from '../../../src/io/tls/credential-file.ts';
import { IdentityDirectory, type StoredIdentity } from '../../../src/io/tls/identity-directory.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { saveRound } from '../../../src/node/security/secure-rounds.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { skipOnWindows, skipUnderWine } from '../../tools/platform-needs.ts';

const NOBODY = 65_534;
const root = tempDir('durable');

function newIdentity(): StoredIdentity {
  const domain = newDomain();
  const now = Date.now();
  const { privateKey: key, publicKey } = newKeyPair();
  const authority = createCa(domain, now);
  const identity = { kind: 'node', domain, role: 'voter', nodeId: 'n1' as NodeId } as const;
  const certificate = issueCertificate(authority, { identity, publicKey, now });
  return { identity, authority, material: { certificate, key, authorities: [authority.certificate], domain } };
}

/** Runs `work` while a function of `node:fs` is replaced. */
function replacing<Name extends 'fsyncSync' | 'renameSync'>(name: Name, by: (typeof fs)[Name], work: () => void): void {
  const replaced = mock.method(fs, name, by);
  syncBuiltinESMExports();
  try {
    work();
  } finally {
    replaced.mock.restore();
    syncBuiltinESMExports();
  }
}

/**
 * Returns every path under `directory`, with its inode and the state that a sync makes durable, which is a file's
 * content or a directory's entries.
 */
function treeAt(directory: string): Map<string, { readonly inode: number; readonly state: string }> {
  const tree = new Map<string, { inode: number; state: string }>();
  const visit = (path: string): number => {
    const stats = fs.lstatSync(path);
    if (stats.isFile()) tree.set(path, { inode: stats.ino, state: fs.readFileSync(path, 'latin1') });
    if (stats.isDirectory()) {
      const entries = fs.readdirSync(path).map((name) => `${name}:${visit(join(path, name))}`);
      tree.set(path, { inode: stats.ino, state: entries.join() });
    }
    return stats.ino;
  };
  visit(directory);
  return tree;
}

/** Returns the files and directories whose state after `work` differs from their state at the last fsync. */
function unsyncedAfter(directory: string, work: () => void): string[] {
  const durable = new Map([...treeAt(directory).values()].map(({ inode, state }) => [inode, state]));
  const sync = (fd: number): void => {
    const synced = fs.fstatSync(fd).ino;
    for (const { inode, state } of treeAt(directory).values()) if (inode === synced) durable.set(inode, state);
  };
  replacing('fsyncSync', sync, work);
  return [...treeAt(directory)]
    .filter(([, { inode, state }]) => state !== '' && durable.get(inode) !== state)
    .map(([path]) => path);
}

describe('a power failure preserves', () => {
  const { material, authority } = newIdentity();
  const credential = { ...material, clusterName: 'shop', user: 'ann', endpoints: [] };
  const cases: Readonly<Record<string, (base: string) => void>> = {
    'a new data directory and its parents': (base) => makeDirectory(join(base, 'state/funknode/shop/1')),
    'the directory of --wal-dir': (base) => placeLog(base, join(base, 'fast/logs')),
    'a new tls/': (base) => new IdentityDirectory(base).create({ material, authority }, [new Uint8Array(16)]),
    'the stage of securing a running cluster': (base) => saveRound(join(base, 'data'), 'sent'),
    'a credential': (base) => writeCredential(credential, join(base, 'config/funkctl/shop.json')),
  };
  for (const [name, work] of Object.entries(cases))
    it(name, { skip: name.includes('--wal-dir') && skipUnderWine('junctions') }, () => {
      const base = tempDir('case', root);
      assert.deepEqual(
        unsyncedAfter(base, () => work(base)),
        [],
      );
    });

  it('a change to tls/', () => {
    const base = tempDir('case', root);
    const folder = new IdentityDirectory(base);
    folder.create({ material, authority }, [], { isUnfinished: true });
    const next = createCa(newDomain(), Date.now());
    for (const change of [
      () => folder.renew(newIdentity().material),
      () => folder.saveNextCa(next),
      () => folder.saveCa(next),
      () => folder.finish(),
      () => folder.create(newIdentity(), []),
    ])
      assert.deepEqual(unsyncedAfter(base, change), [], String(change));
  });
});

describe('replacing tls/', () => {
  it('leaves a complete identity when the process is killed before the last rename', () => {
    const folder = new IdentityDirectory(tempDir('case', root));
    const before = newIdentity();
    const next = newIdentity();
    folder.create(before, []);
    const { renameSync } = fs;
    const killed = (from: fs.PathLike, to: fs.PathLike): void => {
      if (to === folder.path) throw new Error('killed');
      renameSync(from, to);
    };
    replacing('renameSync', killed, () => assert.throws(() => folder.create(next, []), /killed/));
    assert.deepEqual(folder.read()?.material, next.material);
  });

  it("keeps the operator's copy in tls.old", () => {
    const folder = new IdentityDirectory(tempDir('case', root));
    folder.create(newIdentity(), []);
    fs.renameSync(folder.path, `${folder.path}.old`);
    assert.equal(folder.read(), undefined);
    folder.create(newIdentity(), []);
    assert.ok(fs.existsSync(`${folder.path}.old/authority.pem`));
  });
});

it('a data directory works under a parent that can be entered but not read', {
  skip: skipOnWindows('file modes'),
}, () => {
  const folder = join(root, 'closed/data');
  const isRoot = process.geteuid?.() === 0;
  fs.mkdirSync(folder, { recursive: true });
  fs.chmodSync(root, 0o711);
  fs.chmodSync(dirname(folder), isRoot ? 0o711 : 0o311);
  // Permissions do not apply to root.
  if (isRoot) fs.chownSync(folder, NOBODY, NOBODY);
  if (isRoot) process.seteuid?.(NOBODY);
  try {
    assert.throws(() => fs.readdirSync(dirname(folder)), /EACCES/);
    makeDirectory(folder);
    assert.equal(prepareDirectory(new SystemDisk(), folder, {}).isNew, true);
  } finally {
    if (isRoot) process.seteuid?.(0);
    fs.chmodSync(dirname(folder), 0o700);
  }
});
