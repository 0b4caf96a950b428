/** Finds and classifies the code blocks in README.md and docs/. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Block {
  readonly page: string;
  /** The block's location, such as `docs/reference/kv.md:5`. */
  readonly name: string;
  readonly language: string;
  readonly text: string;
  /**
   * A `program` has imports, while a `fragment` has none and quotes a file in examples/. An `output` block has no
   * language and no commands, and contains sample output, a diagram or a message layout.
   */
  readonly kind: 'program' | 'fragment' | 'commands' | 'yaml' | 'output' | 'unknown';
}

const FENCED = /^( *)(`{3,}|~{3,})(\S*).*\n([\s\S]*?)^ *\2$/gmu;
const COMMAND =
  /^(?:\$ |(?:funknode|funkctl|etcdctl|serf|curl|npm|npx|node|sudo|kubectl|docker|podman|openssl) (?!\S+ is ))/mu;

export function readBlocks(root: string): Block[] {
  const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  );
  // The generated reference quotes fragments from comments, which are not whole programs.
  const pages = ['README.md', ...docs.sort().map((name) => `docs/${name.replaceAll('\\', '/')}`)].filter(
    (page) => !page.startsWith('docs/reference/api/'),
  );
  return pages.flatMap((page) => parseBlocks(page, readFileSync(join(root, page), 'utf8')));
}

export function parseBlocks(page: string, markdown: string): Block[] {
  return [...markdown.matchAll(FENCED)].map(({ 1: indent = '', 3: language = '', 4: body = '', index }) => {
    const text = body.replace(new RegExp(`^${indent}`, 'gmu'), '');
    const name = `${page}:${markdown.slice(0, index).split('\n').length}`;
    return { page, name, language, text, kind: classify(language, text) };
  });
}

function classify(language: string, text: string): Block['kind'] {
  if (language === 'ts' || language === 'js') return /^import /mu.test(text) ? 'program' : 'fragment';
  if (language === 'yaml') return 'yaml';
  if (language === 'sh') return 'commands';
  if (language === '' || language === 'text') return COMMAND.test(text) ? 'commands' : 'output';
  return 'unknown';
}

/** Splits a transcript into its commands, which follow `$ `, and their output, which is every other line. */
export function splitTranscript({ text }: Block): { readonly script: string; readonly output: string } {
  const lines = text.split(/(?<=\n)/u);
  const commands = lines.filter((line) => line.startsWith('$ '));
  if (commands.length === 0) return { script: text, output: '' };
  const output = lines.filter((line) => !line.startsWith('$ ')).join('');
  return { script: commands.map((line) => line.slice(2)).join(''), output };
}
