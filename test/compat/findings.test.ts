/** Tests the compatibility checks themselves, because nothing else would catch a change that they miss. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ExpectedSet, type Store, summarizeStore } from './data-sets.ts';
import { Findings } from './findings.ts';
import { compareStore } from './open-data-sets.ts';
import { acceptedNames, compareSurfaces, releasedSurfaces, type Section, type Sections } from './surface/surface.ts';

const VERSION = 'dc081a2';
const released: Sections = releasedSurfaces().get(VERSION) ?? {};

/** Returns the findings after one entry of the released API surface is changed or removed. */
function findingsAfter(section: Section, name: string, text?: string, accepted: readonly string[] = []): string[] {
  const list = { ...released[section] };
  assert.ok(text === undefined ? name in list : true, `${name} is in the list`);
  if (text === undefined) delete list[name];
  else list[name] = text;
  const findings = new Findings('surface');
  compareSurfaces(
    findings,
    released,
    { ...released, [section]: list },
    { version: VERSION, accepted: new Set(accepted) },
  );
  return findings.lines;
}

function assertNamed(lines: readonly string[], ...words: readonly string[]): void {
  assert.equal(lines.length, 1, lines.join('\n'));
  for (const word of words) assert.ok(lines[0]?.includes(word), `${word}: ${lines[0]}`);
}

describe('the compatibility check', () => {
  it('ignores unchanged and new entries', () => {
    const findings = new Findings('surface');
    const now = { ...released, programs: { ...released.programs, 'option funknode --new': 'switch; ' } };
    compareSurfaces(findings, released, now, { version: VERSION, accepted: new Set() });
    assert.deepEqual(findings.lines, []);
    assert.ok(findings.checked > 3_000);
  });

  it('reports a removed option and a changed default', () => {
    assertNamed(findingsAfter('programs', 'option funknode --voters'), '--voters', 'gone');
    assertNamed(findingsAfter('programs', 'default voters', '7'), 'default voters: expected 5 as in dc081a2, got 7');
  });

  it('reports a renamed field, a changed exit code, and a removed route, metric or error code', () => {
    const field = Object.keys(released.protobuf ?? {}).find((name) => name.startsWith('field ')) ?? '';
    assertNamed(findingsAfter('protobuf', field, 'renamed: string'), field, 'renamed');
    assertNamed(findingsAfter('live', 'exit funkctl: nobody there', '1'), 'expected 3 as in dc081a2, got 1');
    assertNamed(findingsAfter('live', 'http /readyz', '404 text/plain'), '/readyz', '404');
    assertNamed(findingsAfter('live', 'metric funknode_kv_keys'), 'metric funknode_kv_keys');
    assertNamed(findingsAfter('errors', 'error code FUNK_BUSY'), 'FUNK_BUSY');
  });

  it('reports a removed export and an incompatible signature', () => {
    assertNamed(findingsAfter('types', 'export ./client connectKv'), 'connectKv', 'gone');
    const put = 'KvClient.put';
    const before = released.types?.[put] ?? '';
    assertNamed(
      findingsAfter('types', put, before.replace('options?:', 'options:')),
      put,
      'parameter 3 must be given now',
    );
    assert.deepEqual(findingsAfter('types', put, before.replace('options?:', 'options?: string | ')), []);
    assertNamed(findingsAfter('types', 'NodeOptions.added', ': string'), 'NodeOptions.added', 'not to be needed');
  });

  it('ignores an accepted change, but only if a reason is given', () => {
    assert.deepEqual(findingsAfter('programs', 'default voters', '7', ['default voters']), []);
    assert.throws(() => acceptedNames('a', '# After a\ndefault voters\n'), /gives no reason/);
  });

  it('accepts a change only in the comparison with earlier releases', () => {
    const text = '# After a\ndefault voters # was wrong\n# After b\ndefault shards # was wrong\n';
    assert.deepEqual([...acceptedNames('a', text)], ['default voters', 'default shards']);
    assert.deepEqual([...acceptedNames('b', text)], ['default shards']);
    assert.throws(() => acceptedNames('c', text), /add the line "# After c"/);
  });

  it('detects a skipped log entry by its missing keys', () => {
    const value = '1 bytes 00, version 1, made 2, changed 2';
    const whole: Store = {
      lines: new Map([
        ['one', value],
        ['n/0001', value],
        ['n/0002', value],
      ]),
      revision: 4,
      isWhole: true,
    };
    const expected = { ...summarizeStore(whole), facts: {}, stamps: {}, mapVersion: 1 } as unknown as ExpectedSet;
    const linesFor = (store: Store): string[] => {
      const findings = new Findings('data');
      compareStore(findings, 'single', store, expected);
      return findings.lines;
    };
    assert.deepEqual(linesFor(whole), []);
    const withoutOne = new Map([...whole.lines].filter(([key]) => key !== 'one'));
    assertNamed(linesFor({ ...whole, lines: withoutOne }), 'key "one"', 'got nothing');
    const withoutNumbered = new Map([...whole.lines].filter(([key]) => key !== 'n/0002'));
    assertNamed(linesFor({ ...whole, lines: withoutNumbered }), 'keys n/');
    assertNamed(linesFor({ ...whole, revision: 3 }), 'revision 4', 'got 3');
  });
});
