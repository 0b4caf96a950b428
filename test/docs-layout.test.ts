/** Checks that readers can find every page of the manual. `citations.test.ts` checks the targets of the links. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readTracked, trackedPaths } from './tools/source-tree.ts';

const paths: readonly string[] = trackedPaths();
const pages: readonly string[] = paths.filter((path) => /^docs\/(?:guides|reference|internals)\/.*\.md$/.test(path));

describe('the manual', () => {
  it('lists every page in its index', () => {
    const index = readTracked('docs/README.md').text;
    const missing = pages.filter(
      (page) => !page.includes('/api/') && !index.includes(`](${page.replace('docs/', '')})`),
    );
    assert.deepEqual(missing, []);
  });

  it('closes every code block, because an open one would not be tested', () => {
    const fences = (page: string): number => readTracked(page).text.match(/^ *```/gm)?.length ?? 0;
    const unclosed = ['README.md', ...pages].filter((page) => fences(page) % 2 === 1);
    assert.deepEqual(unclosed, []);
  });

  it('is cited by its current paths in messages and configuration files', () => {
    const stale = paths
      .filter((path) => /^(?:src|cmd|examples|grafana|proto)\//.test(path))
      .flatMap((path) =>
        [
          ...readTracked(path)
            .text.replace(/^\s*\/?\*.*$/gm, '')
            .matchAll(/(?<![\w/])docs\/[a-z/-]+\.md/g),
        ]
          .filter(([page]) => !pages.includes(page))
          .map(([page]) => `${path}: ${page}`),
      );
    assert.deepEqual(stale, []);
  });
});
