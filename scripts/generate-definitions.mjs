/**
 * Writes the protobuf definitions as modules, because reading the files in `proto/` at run time takes ten times as
 * long, and those files are not included in an application's bundle.
 */
import { readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { loadSync } from '@grpc/proto-loader';
import { protoPath } from 'grpc-health-check';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';

/** The files that define the management port's services. Reflection lists the services in this order. */
const MANAGEMENT_FILES = [
  'clusterfunk/management.proto',
  'clusterfunk/cluster.proto',
  'clusterfunk/shard.proto',
  'funk/v1/node.proto',
  'funk/v1/kv.proto',
  'funk/v1/security.proto',
  'funk/v1/operations.proto',
  'funk/v1/ownership.proto',
];
const FOLDERS = ['clusterfunk', 'funk/v1'];
/** The fields of a descriptor that list its named children. */
const DECLARATIONS = ['service', 'method', 'messageType', 'nestedType', 'field', 'oneofDecl', 'enumType', 'value'];
const REFLECTED_FILE = `/** One package of the management port. It does not depend on any other. */
export interface ReflectedFile {
  readonly name: string;
  readonly package: string;
  readonly services: readonly string[];
  /** The names that it declares, without the package, separated by spaces. */
  readonly symbols: string;
  /** The FileDescriptorProto, in base64. */
  readonly descriptor: string;
}`;

export function writeDefinitions(protoFolder, outDir) {
  const definitions = (name, files) => {
    const root = new protobuf.Root();
    root.resolvePath = (_origin, file) => resolve(protoFolder, file);
    root.loadSync(files);
    const json = JSON.stringify(root.toJSON(), undefined, 1);
    return `/** The definition in the format that \`Root.fromJSON\` of protobufjs reads. */\nexport const ${name}: object = ${json};`;
  };
  const write = (file, ...statements) =>
    writeFileSync(
      join(outDir, file),
      `${['// Generated from proto/ by `npm run gen`.', ...statements].join('\n\n')}\n`,
    );
  const files = FOLDERS.flatMap((folder) => readdirSync(join(protoFolder, folder)).map((name) => `${folder}/${name}`));
  write('definitions.ts', definitions('DEFINITIONS', [...files.sort(), protoPath]));
  const reflected = JSON.stringify(fileDescriptors(protoFolder).map(reflectedFile), undefined, 1);
  write(
    'reflection-definitions.ts',
    REFLECTED_FILE,
    `export const REFLECTED_FILES: readonly ReflectedFile[] = ${reflected};`,
  );
}

function reflectedFile(file) {
  return {
    name: file.name,
    package: file.package,
    services: file.service.map(({ name }) => `${file.package}.${name}`),
    symbols: symbolsIn(file, file.package).join(' '),
    descriptor: Buffer.from(descriptor.FileDescriptorProto.encode(file).finish()).toString('base64'),
  };
}

/** Returns the names of everything that a descriptor declares, at any depth. */
function symbolsIn(parent, ownPackage) {
  // Reflection sends one file in each response, so a client could not resolve a type from another package.
  for (const type of [parent.typeName, parent.inputType, parent.outputType])
    if (type?.startsWith('.') && !type.startsWith(`.${ownPackage}.`))
      throw new Error(`${ownPackage} uses ${type}, but reflection does not support imports between packages`);
  return DECLARATIONS.flatMap((list) => parent[list] ?? []).flatMap((child) => [
    child.name,
    ...symbolsIn(child, ownPackage).map((name) => `${child.name}.${name}`),
  ]);
}

/** Returns the file descriptors, with field names exactly as written in the files. */
function fileDescriptors(protoFolder) {
  const loaded = {
    ...loadSync(MANAGEMENT_FILES, { keepCase: true, includeDirs: [protoFolder] }),
    ...loadSync(protoPath, { keepCase: true }),
  };
  const descriptors = Object.values(loaded).flatMap(({ fileDescriptorProtos }) => fileDescriptorProtos ?? []);
  return [...new Set(descriptors.map((bytes) => bytes.toString('base64')))].map((text) => {
    const file = descriptor.FileDescriptorProto.decode(Buffer.from(text, 'base64'));
    file.messageType.forEach(nameMapEntries);
    return file;
  });
}

/**
 * protobufjs names the entry type of the map `foo_bar` `Foo_bar`. Other implementations reject the whole file unless it
 * is `FooBarEntry`.
 */
function nameMapEntries(message) {
  for (const nested of message.nestedType) {
    nameMapEntries(nested);
    if (nested.options?.mapEntry !== true) continue;
    const field = message.field.find(({ typeName }) => typeName === nested.name);
    nested.name = `${field.name.replaceAll(/(?:^|_)(.)/g, (_, letter) => letter.toUpperCase())}Entry`;
    field.typeName = nested.name;
  }
}
