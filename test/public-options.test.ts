/** Checks that every option in the public API has JSDoc in the shipped declarations, which is what editors show. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OPTION_KEYS, optionMeta } from '../src/config/option-table.ts';
import { PROGRAM_OPTIONS } from '../src/config/options/program.ts';
import { type PublicOption, readPublicOptions } from './tools/public-options.ts';

const options: readonly PublicOption[] = readPublicOptions();

function find(isWrong: (option: PublicOption) => boolean): string[] {
  return options.filter(isWrong).map(({ file, owner, name }) => `${file}: ${owner}.${name}`);
}

describe('the options of the public API', () => {
  it('are found in every entry point, including inherited and unnamed options types', () => {
    const found = new Set(options.map(({ owner, name }) => `${owner}.${name}`));
    const samples = [
      ...['NodeOptions.probeInterval', 'FunkNodeHooks.onAcquire', 'QueryOptions.wantsAck', 'ConnectOptions.keepalive'],
      ...['QueueOptions.maxAttempts', 'ShardRouterOptions.tls', 'RestoreOptions.peers', 'TestClusterOptions.size'],
      'whenIdle(options).signal',
    ];
    assert.deepEqual(
      samples.filter((sample) => !found.has(sample)),
      [],
    );
  });

  it('each have a comment', () => {
    assert.deepEqual(
      find(({ comment }) => comment.trim() === ''),
      [],
    );
  });

  it('include every node option, with the numeric and boolean defaults from the option table', () => {
    const comments = new Map(
      options.filter(({ owner }) => owner === 'NodeOptions').map(({ name, comment }) => [name, comment]),
    );
    const keys = OPTION_KEYS.filter((key) => !(key in PROGRAM_OPTIONS));
    assert.deepEqual([...comments.keys()].sort(), keys.sort());
    const listValues = (text = ''): string[] => text.match(/\d+|\btrue\b|\bfalse\b/g) ?? [];
    const wrong = keys.filter((key) => {
      const comment = comments.get(key) ?? '';
      return !listValues(optionMeta(key).fallback).every((value) => listValues(comment).includes(value));
    });
    assert.deepEqual(wrong, []);
  });
});
