/**
 * Tests that the shard functions in the documentation and examples map each key to one shard, however its URL is
 * encoded.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { compileFunction } from 'node:vm';
import { transformSync } from 'esbuild';
import { murmur3Shard } from '../../../src/model/shards/shard-functions.ts';
import { readTracked } from '../../tools/source-tree.ts';

const SHARDS = 10_000;
const KEY = 'ann@x.com';
const SPELLINGS = ['ann@x.com', 'ann%40x.com', '%61nn@x%2Ecom', 'ann@x.com/', 'ann@x.com?page=2'];

/** Compiles each declaration of `name` that `pattern` finds in a tracked file. */
function declarations<Fn>(path: string, name: string, pattern: RegExp): Fn[] {
  return [...readTracked(path).text.matchAll(pattern)].map(([source]) => {
    const { code } = transformSync(source, { loader: 'ts' });
    return compileFunction(`${code}; return ${name};`, ['router'])({
      shardOf: (key: string) => murmur3Shard(key, SHARDS),
    }) as Fn;
  });
}

describe('documented shard keys', () => {
  it('docs/guides/routing.md hashes the decoded user id', () => {
    type ShardOf = (request: { url: string }) => number;
    const functions = declarations<ShardOf>('docs/guides/routing.md', 'shardOf', /^const shardOf = [\s\S]*?\);$/gm);
    assert.ok(functions.length > 0);
    for (const shardOf of functions)
      for (const spelling of SPELLINGS)
        assert.equal(shardOf({ url: `http://n1/users/${spelling}` }), murmur3Shard(KEY, SHARDS), spelling);
  });

  for (const [path, name] of [
    ['examples/routing.ts', 'nameOf'],
    ['examples/clients.ts', 'keyOf'],
  ] as const) {
    it(`${path} decodes its key`, () => {
      const pattern = new RegExp(`^function ${name}\\([\\s\\S]*?^}`, 'gm');
      const [keyOf] = declarations<(url: string) => string>(path, name, pattern);
      for (const spelling of SPELLINGS) assert.equal(keyOf?.(`/${spelling}`), KEY, spelling);
    });
  }
});
