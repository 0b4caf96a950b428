import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { DOCUMENT, metricsDocument } from './metrics-document.ts';
import { describeFamilies } from './sample-node.ts';

describe('docs/reference/metrics.md', () => {
  it('matches the metric definitions', async () => {
    assert.equal(
      readFileSync(DOCUMENT, 'utf8'),
      await metricsDocument(),
      'run node dist/test/servers/metrics/metrics-document.js',
    );
  });

  it('lists every funknode metric family', async () => {
    const names = (await describeFamilies()).map(({ name }) => name).filter((name) => name.startsWith('funknode_'));
    const text = await metricsDocument();
    for (const name of names) assert.ok(text.includes(`| \`${name}\` |`), name);
  });
});
