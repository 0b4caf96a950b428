/** Compares the rows of the table with the methods in the compiled type declarations. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { TABLES } from './tables.ts';

const TYPE = /^export (?:declare )?(?:abstract )?(?:class|interface) (\w+).*\{\n([\s\S]*?)^\}/gm;
const METHOD = /^ {4}(?:protected )?(?!constructor)(\w+)\??[(<]/gm;
const REEXPORT = /^export (?:type )?\{([^}]*)\} from '(.*)\.ts';/gm;

/** Returns the methods of the classes and interfaces that a module exports. */
function methodsOf(module: string): { readonly type: string; readonly method: string }[] {
  const text = readFileSync(join(ROOT, 'dist', `${module}.d.ts`), 'utf8');
  const declared = [...text.matchAll(TYPE)].flatMap(([, type = '', body = '']) =>
    [...body.matchAll(METHOD)].map(([, method = '']) => ({ type, method })),
  );
  const reexported = [...text.matchAll(REEXPORT)].flatMap(([, names = '', path = '']) =>
    methodsOf(join(dirname(module), path)).filter(({ type }) => names.split(/\W+/).includes(type)),
  );
  return [...declared, ...reexported];
}

describe('the table of habits', () => {
  for (const { title, api, implementedByUsers = [], rows } of TABLES)
    it(`has a row for every public method of ${title}`, () => {
      const covered = rows.flatMap(({ methods }) => methods);
      const all = methodsOf(api).filter(({ type }) => !implementedByUsers.includes(type));
      assert.notEqual(all.length, 0);
      assert.deepEqual(
        all.map(({ type, method }) => `${type}.${method}`).filter((name) => !covered.includes(name)),
        [],
      );
    });
});
