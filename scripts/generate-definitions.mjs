/**
 * Writes the protobuf definitions as modules, because reading the files in `proto/` at run time takes ten times as
 * long, and those files are not included in an application's bundle.
 */
import { readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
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
  const reflection = createRequire(import.meta.url).resolve(
    '@grpc/reflection/build/proto/grpc/reflection/v1/reflection.proto',
  );
  write('definitions.ts', definitions('DEFINITIONS', [...files.sort(), protoPath]));
  write(
    'reflection-definitions.ts',
    definitions('REFLECTION_DEFINITIONS', [reflection]),
    `/** The FileDescriptorProto of each package of the management port, in base64. */\nexport const FILE_DESCRIPTORS: readonly string[] = ${JSON.stringify(fileDescriptors(protoFolder), undefined, 1)};`,
  );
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
    return Buffer.from(descriptor.FileDescriptorProto.encode(file).finish()).toString('base64');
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
