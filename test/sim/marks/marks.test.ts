/**
 * Tests coverage marks: the number of seeds in which a block ran, its source location, and the list of blocks that no
 * seed is expected to reach.
 */
import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { BlockCoverage } from './block-coverage.ts';
import {
  casesIn,
  isOnlyInvariantFailure,
  LIST,
  notReviewed,
  parseList,
  type SourceLocation,
  readSource,
  SourceLocator,
} from './holes.ts';
import { Marks } from './marks.ts';
import { reportMarks } from './report.ts';

describe('the marks from three seeds', () => {
  const marks = new Marks();
  let places: SourceLocation[] = [];

  before(async () => {
    const coverage = new BlockCoverage();
    await coverage.begin();
    const { runSeed } = await import('../swarm.ts');
    marks.load(await coverage.take());
    for (const seed of [11, 13, 14]) {
      assert.equal(runSeed(seed).failure, undefined);
      marks.add(await coverage.take());
    }
    coverage.end();
    const sources = new SourceLocator();
    places = marks.blocks().flatMap((block) => sources.of(block));
  });

  const seedsOf = (file: string, text: string): number | undefined =>
    places.find((place) => place.file === file && place.text.startsWith(text))?.seeds;

  it('count common code in all three seeds, and operator-only code in none', () => {
    assert.equal(marks.seeds, 3);
    assert.equal(seedsOf('src/core/raft/raft.ts', "case 'propose':"), 3);
    assert.equal(seedsOf('src/core/cluster/voters/restart-permits.ts', 'take('), 0);
  });

  it('map each block to a source line', () => {
    for (const { file, line, text } of places) assert.equal(readSource(file).split('\n')[line - 1]?.trim(), text);
  });

  it('produce a report that ends with the numbers of unreached and unreviewed blocks', () => {
    const lines: string[] = [];
    const unknown = reportMarks(marks, (text) => lines.push(text));
    assert.match(lines.at(-1) ?? '', new RegExp(`^3 seeds, \\d+ blocks reached, .* ${unknown} not reviewed$`));
  });
});

describe('marks', () => {
  const range = (startOffset: number, endOffset: number, count: number) => ({ startOffset, endOffset, count });
  const script = (...ranges: (readonly ReturnType<typeof range>[])[]) => [
    { path: 'a.js', functions: ranges.map((of) => ({ functionName: '', ranges: of })) },
  ];

  it('are counted for the smallest range that V8 ever reported, including for earlier seeds', () => {
    const marks = new Marks();
    marks.load(script([range(0, 100, 1)], [range(10, 90, 0)]));
    // At first no inner block differs from the function. Then one block differs, and then two adjacent blocks do.
    marks.add(script([range(10, 90, 4)]));
    marks.add(script([range(10, 90, 1), range(20, 40, 0)]));
    marks.add(script([range(10, 90, 3), range(20, 30, 2), range(30, 40, 0)]));
    assert.deepEqual(
      marks.blocks().map(({ start, end, seeds }) => [start, end, seeds]),
      [
        [10, 20, 3],
        [20, 30, 2],
        [30, 40, 1],
      ],
    );
  });

  it('exclude code that ran while a file was loading', () => {
    const marks = new Marks();
    marks.load(script([range(0, 100, 1)], [range(10, 40, 1), range(20, 30, 0)], [range(50, 60, 0)]));
    marks.add([]);
    assert.deepEqual(
      marks.blocks().map(({ start, end }) => [start, end]),
      [
        [20, 30],
        [50, 60],
      ],
    );
  });

  it('distinguish the cases of a switch', () => {
    const code = "switch (a) {\n  case 'b':\n    if (c)\n      return;\n  case 'd': {\n  }\n  default:\n}";
    assert.deepEqual(
      casesIn(code, { start: 12, end: code.length - 1 }).map((at) => code.slice(at).split('\n', 1)[0]),
      ["case 'b':", "case 'd': {", 'default:'],
    );
    assert.deepEqual(casesIn('a;  b;', { start: 2, end: 6 }), [4]);
    assert.deepEqual(casesIn('a;  ', { start: 2, end: 4 }), []);
  });

  it('exclude blocks that only report a broken invariant', () => {
    for (const code of [
      "throw new Error('a');",
      '{ throw new A(\n  b,\n); }',
      'default:\n  unreachable(a);',
      ' }\n',
      'break;',
    ])
      assert.ok(isOnlyInvariantFailure(code), code);
    for (const code of ['return;', '{ a();\n throw b; }', 'throw a;\n b();', 'case 1:\n return c;'])
      assert.ok(!isOnlyInvariantFailure(code), code);
  });
});

describe(`the list ${LIST}`, () => {
  it('gives a file, the first line of a block, and a reason in each entry', () => {
    assert.deepEqual(parseList('# why\n\nsrc/a.ts | if (a | b) { | never asked\n'), [
      { file: 'src/a.ts', text: 'if (a | b) {', reason: 'never asked' },
    ]);
    assert.throws(() => parseList('src/a.ts | if (a)'), /:1 is not/);
    const hole: SourceLocation = { file: 'src/a.ts', line: 7, text: 'b();', seeds: 0 };
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', text: 'c();', reason: '' }]), [hole]);
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', text: 'b();', reason: '' }]), []);
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', text: '*', reason: '' }]), []);
  });

  it('refers only to existing lines, and has no duplicates', () => {
    const list = parseList(readSource(LIST));
    const names = list.map(({ file, text }) => `${file} | ${text}`);
    assert.deepEqual(
      names.filter((name, place) => names.indexOf(name) !== place),
      [],
    );
    for (const { file, text, reason } of list) {
      const lines = readSource(file).split('\n');
      assert.ok(text === '*' || lines.some((line) => line.trim() === text), `${file} has no line "${text}"`);
      assert.ok(reason.length > 3, `${file} | ${text} has no reason`);
    }
  });
});
