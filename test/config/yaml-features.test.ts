/**
 * Tests that every YAML feature either works in a settings file or is rejected with its position, and that none is
 * silently ignored.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { gatherSettings } from '../../cmd/funknode/settings.ts';
import { configOf, problemsOf, loadTestSettings } from './given-settings.ts';
import { skipOnWindows } from '../tools/platform-needs.ts';

function tagsOf(yaml: string): Record<string, string> {
  return Object.fromEntries(configOf({ yaml }).tags);
}

describe('an alias in a settings file', () => {
  it('has the value of its anchor', () => {
    const config = configOf({
      yaml: 'bootstrap: &on true\nsecure: *on\nnode-id: &me shop\ncluster-name: *me\ntag: {app: *me}\n',
    });
    assert.deepEqual([config.secure, config.clusterName, config.tags.get('app')], [true, 'shop', 'shop']);
  });

  it('can refer to a list or to the cluster section', () => {
    const config = configOf({
      yaml: 'x-seeds: &seeds [a:1, b:2]\nx-all: &all {join: *seeds, voters: 3}\ncluster: *all\n',
    });
    assert.deepEqual([config.join, config.voters], [['a:1', 'b:2'], 3]);
  });

  it('is rejected if it refers to itself or expands without limit', () => {
    assert.match(problemsOf({ yaml: 'join: &a [*a]\n' }).join(), /node\.yaml:1:11: .*inside the value/);
    const levels = Array.from({ length: 40 }, (_, at) => `x-${at + 1}: &a${at + 1} [*a${at}, *a${at}]\n`);
    assert.match(problemsOf({ yaml: `x-0: &a0 a\n${levels.join('')}` }).join(), /aliases expand to more than/);
  });
});

describe('a merge key', () => {
  it("gives precedence to earlier maps, and never overrides the map's own keys", () => {
    const anchors = 'x-a: &a {zone: a, rack: a}\nx-b: &b {rack: b, disk: b}\n';
    assert.deepEqual(tagsOf(`${anchors}tag:\n  zone: own\n  <<: [*a, *b]\n`), { zone: 'own', rack: 'a', disk: 'b' });
    assert.deepEqual(tagsOf(`${anchors}tag:\n  <<: *a\n  zone: own\n`), { zone: 'own', rack: 'a' });
    assert.equal(configOf({ yaml: '<<: {voters: 3, shards: 8}\nshards: 9\n' }).voters, 3);
  });

  it('requires maps, and is an ordinary key when quoted', () => {
    assert.match(problemsOf({ yaml: 'tag: {<<: a}\n' }).join(), /node\.yaml:1:11: "<<" requires a map/);
    assert.deepEqual(tagsOf('tag: {"<<": a}\n'), { '<<': 'a' });
  });
});

describe('an unquoted secret', () => {
  for (const first of ['*', '&', '!', '|', '>', '@', '%', '`', '[', '{'])
    it(`is rejected and not printed if it starts with ${first}`, () => {
      const problems = problemsOf({ yaml: `serf-rpc-addr: 127.0.0.1:7373\nserf-rpc-auth: ${first}hunter2\n` }).join();
      assert.match(problems, /node\.yaml:[23]:\d+: /);
      assert.doesNotMatch(problems, /hunter/);
    });

  it('causes a warning if its first word is parsed as an anchor', () => {
    assert.match(
      loadTestSettings({ yaml: 'serf-rpc-auth: &two words\n' }).warnings.join(),
      /:1:21: the YAML anchor .* is not used/,
    );
  });
});

describe('a map in a settings file', () => {
  for (const name of ['join', 'cidrs-allowed', 'etcd-endpoints', 'console-name'])
    it(`is not mistaken for an empty ${name}`, () => {
      assert.match(problemsOf({ yaml: `${name}: {10.0.0.0/8: a}\n` }).join(), /expected a list, not a map/);
    });

  it('keeps tag keys and values separate', () => {
    assert.deepEqual(tagsOf('tag:\n  - dn: "cn=a,dc=b"\n  - ids: [9007199254740993]\n'), {
      dn: 'cn=a,dc=b',
      ids: '[9007199254740993]',
    });
    assert.match(problemsOf({ yaml: 'tag: {a=b: c}\n' }).join(), /the key "a=b" contains "="/);
    assert.match(problemsOf({ yaml: 'tag: {1: a, "1": b}\n' }).join(), /keys must be unique/);
    assert.match(problemsOf({ yaml: 'tag:\n  zone: {{ zone }}\n' }).join(), /node\.yaml:2:\d+: expected a name/);
  });

  it('can specify the event of a handler', () => {
    const { eventHandlers } = configOf({ yaml: 'event-handler:\n  - member-join: echo a,b=c\n  - echo d\n' });
    assert.deepEqual(
      eventHandlers.map(({ text }) => text),
      ['member-join=echo a,b=c', 'echo d'],
    );
  });
});

describe('a settings file', () => {
  it('is rejected if it has two documents or is nested too deeply', () => {
    assert.match(problemsOf({ yaml: 'voters: 3\n---\nshards: 8\n' }).join(), /expected one YAML document/);
    for (const depth of [200, 20_000])
      assert.match(
        problemsOf({ yaml: `join: ${'['.repeat(depth)}${']'.repeat(depth)}` }).join(),
        /nested more than 100 levels/,
      );
    for (const opening of ['- ', '? '])
      assert.match(problemsOf({ yaml: `${opening.repeat(1_500)}a` }).join(), /nested more than 100 levels/);
  });

  it('is read only up to its size limit, and is reloaded only if it is a regular file', {
    skip: skipOnWindows('/dev'),
  }, () => {
    const sources = { flags: [], environment: {}, file: '/dev/null' };
    assert.match(gatherSettings({ ...sources, isReload: true }).problems.join(), /is not a regular file/);
    assert.match(gatherSettings({ ...sources, file: '/dev/zero' }).problems.join(), /is larger than/);
  });
});
