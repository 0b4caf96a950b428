/**
 * Copies the type declarations that are reachable from the entry points, in CommonJS format. Copying whole files would
 * include the types of the protocol cores and double the size. The script assumes that each statement in the compiler's
 * output starts in the first column. The install tests type-check the result.
 */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

const BETWEEN_STATEMENTS = /(?<=[;}])\s*\n(?=(?:\/\*(?:(?!\*\/)[\s\S])*\*\/\s*)*[a-z])/;
const LIST = /^(import|export)( type)? \{([^}]*)\}(?: from (['"])(.*)\4)?;/;
const NAMED =
  /^(?:import (?:type )?(?:\* as )?|(?:export )?(?:declare )?(?:abstract )?(?:class|interface|type|function|const) )([\w$]+)/;

/**
 * Returns the text of each `.d.cts` file, keyed by path. Modules are named by their paths relative to `dist`, without
 * an extension.
 */
export function bundleTypes(dist, entries) {
  const modules = new Map();
  const read = (module) => {
    if (!modules.has(module)) modules.set(module, readStatements(dist, module));
    return modules.get(module);
  };
  const keep = (module, name) => {
    for (const statement of read(module).filter((one) => one.name === name && !one.isKept)) {
      statement.isKept = true;
      if (statement.source !== undefined) keep(statement.source.module, statement.source.name);
      for (const word of statement.words) keep(module, word);
    }
  };
  for (const entry of entries) for (const { name } of read(entry)) keep(entry, name);
  const print = (statements) => statements.flatMap(({ isKept, text }) => (isKept ? [text] : []));
  return Object.fromEntries(
    [...modules].map(([module, statements]) => [
      `${module}.d.cts`,
      `${[...print(statements), 'export {};'].join('\n')}\n`,
    ]),
  );
}

/** Reads a module's statements, splitting each import or export list into one statement per name. */
function readStatements(dist, module) {
  const file = readFileSync(join(dist, `${module}.d.ts`), 'utf8').replace(/^(?:\/\/# .*|export \{\};)/gm, '');
  return file.split(BETWEEN_STATEMENTS).flatMap((text) => {
    const code = text.replace(/\/\*[\s\S]*?\*\//g, '').trim();
    if (code === '') return [];
    const [, keyword, type = '', list, , path] = LIST.exec(code) ?? [];
    if (list !== undefined)
      return list.split(',').flatMap((item) => listItem(module, keyword + type, item.trim(), path));
    const name = NAMED.exec(code)?.[1];
    if (name === undefined || /(?:from |import\()['"]\./.test(code))
      throw new Error(
        `${module}.d.ts has a kind of statement that the package's build cannot follow; use a named import: ${code}`,
      );
    return [{ name, text: text.trim(), words: new Set(code.match(/[\w$]+/g)) }];
  });
}

function listItem(module, keywords, item, path) {
  if (item === '') return [];
  const [original, name = original] = item.replace(/^type /, '').split(' as ');
  if (path === undefined) return [{ name, words: [original], text: `${keywords} { ${item} };` }];
  const isOwn = path.startsWith('.');
  const plain = path.replace(/\.ts$/, '');
  const source = isOwn ? { module: posix.join(posix.dirname(module), plain), name: original } : undefined;
  return [{ name, source, words: [], text: `${keywords} { ${item} } from '${isOwn ? `${plain}.cjs` : path}';` }];
}
