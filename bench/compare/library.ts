/** Loads a build's public entry points. The compared programs use no other code of the product. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { type Build, importEntry } from '../../test/compat/build.ts';

interface Entries {
  '.': typeof import('../../src/index.ts');
  './client': typeof import('../../src/client.ts');
  './entities': typeof import('../../src/entities.ts');
  './recipes': typeof import('../../src/recipes.ts');
  './routing': typeof import('../../src/routing.ts');
  './tasks': typeof import('../../src/tasks.ts');
}

export function loadEntry<Name extends keyof Entries>(build: Build, name: Name): Promise<Entries[Name]> {
  return importEntry(build, name);
}

/** Returns the copy of grpc-js that was installed with the build. */
export function loadGrpc({ root }: Build): typeof import('@grpc/grpc-js') {
  return createRequire(join(root, 'package.json'))('@grpc/grpc-js');
}
