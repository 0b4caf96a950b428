/** Checks that readers can find every page of the manual. `citations.test.ts` checks the targets of the links. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readTracked, trackedPaths } from './tools/source-tree.ts';

/**
 * The pages that released messages, READMEs, alert rules, unit files and protobuf definitions name, each with the links
 * that its readers need.
 */
const RELEASED_PAGES: Readonly<Record<string, readonly string[]>> = {
  'docs/deploy.md': ['guides/servers.md'],
  'docs/metrics.md': ['reference/metrics.md'],
  'docs/ownership.md': ['internals/ownership.md'],
  'docs/reference/scaling.md': ['limits.md#scaling'],
  'docs/security.md': [
    'guides/certificates.md#replacing-all-certificates',
    'guides/gossip-encryption.md#rejected-gossip-messages',
    'guides/security.md#securing-a-running-cluster',
  ],
};

const paths: readonly string[] = trackedPaths();
const pages: readonly string[] = paths.filter(
  (path) => /^docs\/(?:guides|reference|internals)\/.*\.md$/.test(path) && !(path in RELEASED_PAGES),
);

describe('the manual', () => {
  it('forwards readers from the pages that released versions name', () => {
    for (const [page, links] of Object.entries(RELEASED_PAGES))
      for (const link of links) assert.ok(readTracked(page).text.includes(`](${link})`), `${page} lacks ${link}`);
  });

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
