/** Checks the table in raft.md 9.8 against the tags that two clusters publish. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type Party, type Verdict, verdictFor } from '../../../../src/core/cluster/identity/merge-rules.ts';
import { formatMergeStatus, parseMergeStatus } from '../../../../src/model/cluster/merge-status.ts';

const MIRRORED = { ignore: 'ignore', compare: 'compare', yield: 'prevail', prevail: 'yield' } as const;
/** The tags of the clusters AAAA and BBBB, and the verdict for the first. */
const ROWS: Readonly<Record<string, readonly [string, string, Verdict]>> = {
  'three voters and their lone replacement': ['closed:x:2:3dm1', 'closed:x:2:1dm1:5:AAAA', 'yield'],
  'an older version and its replacement': ['closed:x:2', 'closed:x:2:1dm1:5:OOOO,AAAA', 'yield'],
  'two lone replacements for one cluster': ['closed:x:2:1dm1:5:OOOO', 'closed:x:2:1dm1:6:OOOO', 'compare'],
  'an original and a copy': ['closed:x:2:3dm1', 'closed:x:2:3dm1:5::b', 'ignore'],
  'a new, empty original and a larger copy': ['open:x:2:1nm1', 'closed:x:2:3dm1:5', 'ignore'],
  'a lone original that was once restored, and a larger copy': ['ranked:x:2:1dm1:5', 'ranked:x:2:3dm1:6', 'ignore'],
  'an original and a cluster forced from its copy': ['ranked:x:2:1dm1:5:OOOO', 'ranked:x:2:3dm1:7:CCCC', 'ignore'],
  'an original with an older version, and a copy': ['closed:x:2', 'closed:x:2:3dm1:5', 'ignore'],
  'an original with an older version, and a lone copy': ['ranked:x:2', 'ranked:x:2:1dm1:5', 'ignore'],
  'an original and a lone copy': ['closed:x:2:2dm1', 'closed:x:2:1dm1:5', 'prevail'],
  'a lone original and a lone copy': ['ranked:x:2:1dm1', 'ranked:x:2:1dm1:5', 'ignore'],
  'three voters and a declared laptop': ['ranked:x:2:3sm1', 'closed:y:2:1dm1', 'ignore'],
  'three voters and an undeclared laptop': ['ranked:x:2:3sm1', 'ranked:y:2:1dc1', 'prevail'],
  'three voters and three others': ['ranked:x:2:3sm1', 'ranked:y:2:3dm1', 'ignore'],
  'three voters and three new ones': ['ranked:x:2:3sm1', 'open:y:2:3nm1', 'prevail'],
  'three new voters and a declared laptop': ['open:x:2:3nm1', 'closed:y:2:1dc1', 'yield'],
  'a small cluster and one with another hash': ['open:x:2:1sm1', 'ranked:y:2:1dc1', 'ignore'],
  'a small cluster and one with another shard count': ['open:x:2:1sm1', 'closed:y:2:3dm2', 'ignore'],
  'a small cluster and a new one with another hash': ['open:x:2:1sm1', 'open:y:2:1nc1', 'prevail'],
  'an idle laptop and three new voters with another hash': ['open:x:2:1sc1', 'open:y:2:3nm1', 'ignore'],
  'two small clusters with the same shards': ['open:x:2:1sm1', 'ranked:y:2:1dm1', 'compare'],
};

function party(clusterId: string, tag: string): Party {
  const status = parseMergeStatus(tag);
  assert.equal(formatMergeStatus(status), tag);
  return { ...status, clusterId, hasYielded: false };
}

for (const [title, [first, second, verdict]] of Object.entries(ROWS))
  it(`${title}: ${verdict}`, () => {
    const [a, b] = [party('AAAA', first), party('BBBB', second)];
    assert.deepEqual([verdictFor(a, b), verdictFor(b, a)], [verdict, MIRRORED[verdict]]);
  });
