/** Checks that the examples which create a cluster on several machines declare its size and choose the better hash. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { shortHelp } from '../cmd/funknode/help.ts';
import { readBlocks } from './examples/manual-blocks.ts';
import { ROOT, readTracked, trackedPaths } from './tools/source-tree.ts';

const CREATES = /--(?:zeroconf|secure|bootstrap|initial-cluster )|\b(?:secure|zeroconf): true|bootstrap-?expect:/i;
const DECLARES_SIZE = /min-?voters|bootstrap-?expect|--initial-cluster /i;
/** A restored cluster has the hash and the size that are in its backup. */
const IS_EXEMPT = /--interface 127\.0\.0\.1|--cluster-name staging/;

function commandsIn(text: string): string[] {
  return text.replaceAll('\\\n', ' ').match(/\bfunknode +--[^`\n]*/g) ?? [];
}

it('every example for several machines declares the size and the hash', () => {
  const paths = trackedPaths();
  const pages = paths.filter((path) => /^(?:README|docs\/guides\/.*)\.md$/.test(path));
  const examples = [
    ...commandsIn(shortHelp()),
    ...pages.flatMap((page) => commandsIn(readTracked(page).text)),
    ...readBlocks(ROOT).flatMap(({ kind, text }) => (kind === 'yaml' ? [text] : [])),
    ...paths
      .filter((path) => path.startsWith('examples/'))
      .map((path) => readTracked(path).text)
      .filter((text) => /'NIC'|bootstrap-?expect/i.test(text)),
  ].filter((text) => CREATES.test(text) && !IS_EXEMPT.test(text));
  assert.ok(examples.length >= 15, `${examples.length} examples`);
  assert.deepEqual(
    examples.filter((text) => !DECLARES_SIZE.test(text) || !text.includes('murmur3')),
    [],
  );
});
