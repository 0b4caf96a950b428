/** Generates THIRD-PARTY-NOTICES, which has the license of every package that the build copies code from. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** `npm run gen` copies protobuf definitions from these packages to `src/gen`, so esbuild does not report them. */
const DEFINITION_PACKAGES = ['grpc-health-check'];
const PACKAGE_DIRECTORY = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/;
const LICENSE_FILE = /^(?:licen[cs]e|copying)\b/i;
const NOTICE_FILE = /^notice\b/i;
const RULE = '='.repeat(80);
const INTRODUCTION = `The files in dist/bundle contain copies of the following packages, in whole or in
part. Packages that are installed in node_modules include their own licenses.`;

/** Returns the text of the file. `inputs` lists the absolute paths of all bundled files. */
export function thirdPartyNotices(root, inputs) {
  const directories = new Set([
    // The checkout itself may be below a node_modules directory.
    ...inputs.flatMap((path) => PACKAGE_DIRECTORY.exec(path) ?? []).filter((path) => !root.startsWith(path)),
    ...DEFINITION_PACKAGES.map((name) => join(root, 'node_modules', name)),
  ]);
  const notices = new Set([...directories].map(packageNotice));
  return `${[INTRODUCTION, ...[...notices].sort()].join('\n\n')}\n`;
}

function packageNotice(directory) {
  const read = (file) => readFileSync(join(directory, file), 'utf8').replaceAll('\r\n', '\n').trimEnd();
  const { name, version, license } = JSON.parse(read('package.json'));
  const files = readdirSync(directory).sort();
  const licenses = files.filter((file) => LICENSE_FILE.test(file));
  if (licenses.length === 0)
    throw new Error(`${name} cannot be bundled, because it has no license file; load it from node_modules instead`);
  const texts = [...licenses, ...files.filter((file) => NOTICE_FILE.test(file))].map(read);
  const title = typeof license === 'string' ? `${name} ${version} (${license})` : `${name} ${version}`;
  return [`${RULE}\n${title}\n${RULE}`, ...texts].join('\n\n');
}
