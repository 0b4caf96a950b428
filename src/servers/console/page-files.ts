/** Reads the console's static files, which are compressed at build time. */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { readBuiltPage } from './built-page.ts';

export interface PageFile {
  readonly type: string;
  /** The gzip-compressed content. */
  readonly packed: Buffer;
  plain(): Buffer;
  /** The ETag, which changes with the content. */
  readonly tag: string;
}

const TYPES: Readonly<Record<string, string>> = {
  '/index.html': 'text/html; charset=utf-8',
  '/page.js': 'text/javascript; charset=utf-8',
  '/page.css': 'text/css; charset=utf-8',
  '/icon.svg': 'image/svg+xml',
};

export class PageFiles {
  readonly #directory: string | undefined;
  readonly #read: Map<string, Promise<PageFile | undefined>> = new Map();

  /** Tests can pass `directory` to read the files from a different directory. */
  constructor(directory?: string) {
    this.#directory = directory;
  }

  /** Reads a static file. Resolves with undefined if it does not exist. */
  read(name: string): Promise<PageFile | undefined> {
    const type = TYPES[name];
    if (type === undefined) return Promise.resolve(undefined);
    const known = this.#read.get(name) ?? this.#open(name, type);
    this.#read.set(name, known);
    return known;
  }

  /**
   * Returns whether the page has been built. It is missing if a source checkout was compiled without the page's build
   * step.
   */
  async isBuilt(): Promise<boolean> {
    return (await this.read('/index.html')) !== undefined;
  }

  async #open(name: string, type: string): Promise<PageFile | undefined> {
    try {
      const file = `${name.slice(1)}.gz`;
      const packed = await (this.#directory === undefined
        ? readBuiltPage(file)
        : readFile(`${this.#directory}/${file}`));
      const { gunzipSync } = await import('node:zlib');
      const tag = `"${hash('sha256', packed, 'base64url').slice(0, 16)}"`;
      return { type, packed, plain: () => gunzipSync(packed), tag };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }
}
