/** Generates the list of error codes from the comments on the error classes. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GENERATED_NOTE, toMarkdown } from './api-pages.ts';
import { ROOT } from './source-tree.ts';

const COMMENT = String.raw`/\*\*(?<comment>(?:(?!\*/)[^])*)\*/\s*`;
const CODE = "'(?<code>FUNK_[A-Z_]+)'";
/** A code is documented on its class, on its member of a union, or where it is assigned. */
const DECLARATIONS: readonly string[] = [
  String.raw`(?:export )?class (?<name>\w+)(?:(?!\n\})[^])*?readonly code[^=\n]*= `,
  String.raw`\| `,
  '(?:const code = |code: )',
];

const HEAD = `# Error codes

The library's errors and process warnings have a stable \`code\`. Compare codes rather than messages, which may change. For the programs' messages, see [troubleshooting](../guides/troubleshooting.md) and the [exit codes](process.md#exit-codes).

${GENERATED_NOTE}

| Code | Class | Meaning |
|---|---|---|
`;

/** Throws if the source uses a code that it does not document. */
export function errorsPage(): string {
  const texts = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(join(ROOT, 'src', path), 'utf8'))
    .filter((text) => text.includes("'FUNK_"));
  const rows = texts.flatMap((text) =>
    DECLARATIONS.flatMap((declaration) => [...text.matchAll(new RegExp(COMMENT + declaration + CODE, 'g'))]).map(
      ({
        groups: {
          code = '',
          name = /class (\w+Error) /.exec(text.includes('ErrorCode =') ? text : '')?.[1],
          comment = '',
        } = {},
      }) => {
        const meaning = toMarkdown(comment.replace(/\s*\n\s*\*? ?/g, ' ')).replaceAll('|', '\\|');
        return `| \`${code}\` | ${name === undefined ? '' : `\`${name}\``} | ${meaning} |\n`;
      },
    ),
  );
  const used = new Set(texts.flatMap((text) => [...text.matchAll(new RegExp(CODE, 'g'))].map(([, code]) => code)));
  const missing = [...used].filter((code) => !rows.some((row) => row.startsWith(`| \`${code}\``)));
  if (missing.length > 0) throw new Error(`these error codes have no comment: ${missing.join(', ')}`);
  return HEAD + rows.sort().join('');
}
