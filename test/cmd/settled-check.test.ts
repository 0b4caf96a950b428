/** Tests which reading `funkctl check` reports when the cluster changes between its readings. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Grade } from '../../cmd/funkctl/check-report.ts';
import { settledCheck } from '../../cmd/funkctl/settled-check.ts';

/** The last grade of each case is the one that must be reported, and no further reading may follow it. */
const CASES: Readonly<Record<string, readonly Grade[]>> = {
  'a healthy cluster': ['ok'],
  'an election in a healthy cluster': ['critical', 'ok'],
  'a lasting warning': ['warning', 'warning'],
  'a lasting fault': ['critical', 'critical'],
  'a lasting warning and an election during the first reading': ['critical', 'warning'],
  'a lasting warning and an election during the second reading': ['warning', 'critical', 'warning'],
  'a warning that becomes a lasting fault': ['warning', 'critical', 'critical'],
  'a grade that keeps worsening': ['unknown', 'warning', 'critical'],
};

for (const [name, grades] of Object.entries(CASES))
  it(`reports ${grades.at(-1)} for ${name}`, async () => {
    const calls: boolean[] = [];
    const { findings } = await settledCheck((isFirst) => {
      const grade = grades[calls.push(isFirst) - 1] ?? assert.fail('one reading too many');
      return Promise.resolve({ findings: [{ grade }] });
    }, 0);
    assert.deepEqual(findings, [{ grade: grades.at(-1) }]);
    assert.deepEqual(
      calls,
      grades.map((_, index) => index === 0),
    );
  });
