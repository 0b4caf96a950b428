/** Writes the generated pages of the manual (`npm run docs`). */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { alertFiles } from './alert-rules.ts';
import { apiPages } from './api-pages.ts';
import { errorsPage } from './errors-page.ts';
import { funkctlPage } from './funkctl-page.ts';
import { OPTIONS_PAGE, optionsPage } from './options-page.ts';
import { ROOT } from './source-tree.ts';

/** Returns the text of each page, keyed by its path. */
export function referencePages(): Map<string, string> {
  return new Map([
    ...alertFiles(),
    [OPTIONS_PAGE, optionsPage()],
    [join(ROOT, 'docs/reference/errors.md'), errorsPage()],
    [join(ROOT, 'docs/reference/funkctl.md'), funkctlPage()],
    ...[...apiPages()].map(([name, text]) => [join(ROOT, `docs/reference/api/${name}.md`), text] as const),
  ]);
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const [path, text] of referencePages()) writeFileSync(path, text);
