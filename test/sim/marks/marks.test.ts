/**
 * Tests coverage marks: the number of seeds in which a block ran, its source location, and the list of blocks that no
 * seed is expected to reach.
 */
import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { BlockCoverage } from './block-coverage.ts';
import {
  casesIn,
  functionNames,
  isOnlyInvariantFailure,
  LIST,
  notReviewed,
  parseList,
  type SourceLocation,
  SourceLocator,
} from './holes.ts';
import { Marks } from './marks.ts';
import { reportMarks } from './report.ts';

describe('the marks of a fixture that three seeds run', () => {
  const FIXTURE = 'test/sim/marks/coverage-fixture';
  const marks = new Marks();
  let locations: SourceLocation[] = [];

  before(async () => {
    const coverage = new BlockCoverage([FIXTURE]);
    await coverage.begin();
    const { Turnstile } = await import('./coverage-fixture.ts');
    marks.load(await coverage.take());
    for (const inputs of [['coin'], ['coin', 'coin'], ['push']] as const) {
      const turnstile = new Turnstile();
      for (const input of inputs) turnstile.step(input);
      marks.add(await coverage.take());
    }
    coverage.end();
    const sources = new SourceLocator();
    locations = marks.blocks().flatMap((block) => sources.of(block));
  });

  it('count the seeds that reach each block, and name its function', () => {
    const found = ["case 'coin':", "case 'push':", 'get isLocked('].map((line) => {
      const location = locations.find(({ text }) => text.startsWith(line));
      return [location?.name, location?.seeds];
    });
    assert.deepEqual(found, [
      ['step', 2],
      ['step', 1],
      ['isLocked', 0],
    ]);
  });

  it('produce a report of the blocks that are neither reached nor reviewed', () => {
    const lines: string[] = [];
    const unreviewed = reportMarks(marks, (text) => lines.push(text));
    assert.equal(unreviewed, 1);
    assert.match(lines[0] ?? '', new RegExp(`^not reached: ${FIXTURE}\\.ts:\\d+ \\(isLocked\\)`));
    assert.match(lines.at(-1) ?? '', /^3 seeds, \d+ blocks reached, 1 not: .* 1 not reviewed$/);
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
  it('gives a file, a function and a reason in each entry', () => {
    assert.deepEqual(parseList('# why\n\nsrc/a.ts | #b | never called\n'), [
      { file: 'src/a.ts', name: '#b', reason: 'never called' },
    ]);
    assert.throws(() => parseList('src/a.ts | b'), /:1 is not/);
  });

  it('covers the blocks of a listed function, or of a whole file', () => {
    const hole: SourceLocation = { file: 'src/a.ts', line: 7, text: 'return;', name: 'b', seeds: 0 };
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', name: 'c', reason: '' }]), [hole]);
    assert.deepEqual(notReviewed([hole], [{ file: 'src/c.ts', name: 'b', reason: '' }]), [hole]);
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', name: 'b', reason: '' }]), []);
    assert.deepEqual(notReviewed([hole], [{ file: 'src/a.ts', name: '*', reason: '' }]), []);
  });

  it('attributes a line to its top-level function or class member', () => {
    const source = 'class A {\n  static #b(\n    c,\n  ) {\n    d();\n  }\n}\nexport function* e() {\n  f(() => g);\n}';
    assert.deepEqual(functionNames(source), ['A', '#b', '#b', '#b', '#b', '#b', '#b', 'e', 'e', 'e']);
  });
});
