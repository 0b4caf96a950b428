/**
 * Compares a build's public API surface with that of each released version, which is recorded in `VERSION.json` in this
 * directory. Additions are allowed, but removals and changes are reported as findings.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../tools/source-tree.ts';
import type { Build } from '../build.ts';
import { Findings } from '../findings.ts';
import { scratchFolder } from '../program-runs.ts';
import { findIncompatibility, readExports, isRequiredInput } from './exports.ts';
import { readErrorCodes, readLiveSurface } from './live.ts';
import { readOptionSurface } from './options.ts';
import { readProtobufSurface } from './protobuf.ts';

/** Maps the name of each public item to a description of everything that users rely on. */
export type Surface = Readonly<Record<string, string>>;
export type Section = 'types' | 'protobuf' | 'errors' | 'programs' | 'live';
export type Sections = Partial<Record<Section, Surface>>;

export const SURFACES: string = join(ROOT, 'test', 'compat', 'surface');

/**
 * Reads all sections of a build's surface, which involves starting nodes and running the programs. A section that
 * cannot be read is reported as a finding.
 */
export async function readSurface(build: Build, findings: Findings): Promise<Sections> {
  const sections: Sections = {};
  await findings.part('types', () => {
    sections.types = readExports(build);
  });
  await findings.part('protobuf', () => {
    sections.protobuf = readProtobufSurface(join(build.root, 'proto'));
  });
  await findings.part('error codes', () => {
    sections.errors = readErrorCodes(build);
  });
  await findings.part('options', async () => {
    sections.programs = await readOptionSurface(build, scratchFolder());
  });
  await findings.part('running nodes', async () => {
    sections.live = await readLiveSurface(build, scratchFolder());
  });
  return sections;
}

/** Returns the recorded surfaces by version. */
export function releasedSurfaces(): ReadonlyMap<string, Sections> {
  const files = readdirSync(SURFACES).filter((name) => name.endsWith('.json'));
  return new Map(
    files.map((file) => [
      file.replace('.json', ''),
      JSON.parse(readFileSync(join(SURFACES, file), 'utf8')) as Sections,
    ]),
  );
}

/**
 * Returns the names in `accepted.txt` that were changed intentionally after a release. They follow its heading, so a
 * correction that a release already has does not exempt the name from the comparison with that release.
 */
export function acceptedNames(
  version: string,
  text: string = readFileSync(join(SURFACES, 'accepted.txt'), 'utf8'),
): ReadonlySet<string> {
  const [, later] = text.split(`# After ${version}\n`);
  if (later === undefined) throw new Error(`accepted.txt: add the line "# After ${version}" at the end`);
  const lines = later.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('#'));
  return new Set(
    lines.map((line) => {
      const [name = '', reason = ''] = line.split(' # ');
      if (reason.trim() === '') throw new Error(`accepted.txt: "${line}" gives no reason`);
      return name.trim();
    }),
  );
}

export async function checkSurface(build: Build): Promise<Findings> {
  const findings = new Findings('surface');
  const now = await readSurface(build, findings);
  for (const [version, before] of releasedSurfaces())
    compareSurfaces(findings, before, now, { version, accepted: acceptedNames(version) });
  return findings;
}

interface CompareOptions {
  readonly version: string;
  readonly accepted: ReadonlySet<string>;
}

/** Skips any section that is missing from `now`, because the failure to read it has already been reported. */
export function compareSurfaces(findings: Findings, before: Sections, now: Sections, terms: CompareOptions): void {
  for (const [section, list] of Object.entries(before) as [Section, Surface][]) {
    const came = now[section];
    if (came === undefined) continue;
    for (const [what, text] of Object.entries(list)) {
      findings.checked += 1;
      if (!terms.accepted.has(what)) compareOne(findings, { section, what, text, list, came, version: terms.version });
    }
    if (section !== 'types') continue;
    for (const [what, text] of Object.entries(came)) {
      const isNew = !(what in list) && typeOf(what) in list && !terms.accepted.has(what);
      if (isNew && isRequiredInput(what, text)) findings.fail(what, `not to be needed, as in ${terms.version}`, text);
    }
  }
}

interface Compared {
  readonly section: Section;
  readonly what: string;
  readonly text: string;
  readonly list: Surface;
  readonly came: Surface;
  readonly version: string;
}

function compareOne(findings: Findings, { section, what, text, list, came, version }: Compared): void {
  const other = came[what] ?? came[`inherited ${what}`];
  if (other === text) return;
  if (what.startsWith('option funknode ') && other !== undefined && withoutProse(other) === withoutProse(text)) return;
  const expected = `${text || 'it'} as in ${version}`;
  if (other === undefined) {
    if (section === 'live' && (isEmptyAbove(came, what) || what.endsWith(' labels'))) return;
    // A type that no entry point exports may be renamed. The declarations that reference it are still compared.
    const isInner = !(typeOf(what) in came) && !isExported(list, typeOf(what)) && !/^(?:entry|export) /u.test(what);
    if (section === 'types' && isInner) return;
    findings.fail(what, expected, 'nothing: it is gone');
  } else if (section === 'types') {
    const wrong = findIncompatibility(what, text, other);
    if (wrong !== undefined) findings.fail(what, expected, `${other}: ${wrong}`);
  } else if (text !== 'null' && other !== 'null') findings.fail(what, expected, other);
}

/** Reduces an option's description to its kind and its numeric defaults, so that the wording around them may change. */
function withoutProse(text: string): string {
  return text.match(/^\w+|\d[\w.%]*/gu)?.join(' ') ?? '';
}

function typeOf(what: string): string {
  return what.split('.')[0] ?? '';
}

function isExported(list: Surface, type: string): boolean {
  return Object.keys(list).some((what) => what.startsWith('export ') && what.endsWith(` ${type}`));
}

/**
 * In a running system, a value may be null or a list may be empty that was not when the surface was recorded, and vice
 * versa.
 */
function isEmptyAbove(list: Surface, what: string): boolean {
  const before = (end: number): number => Math.max(what.lastIndexOf('.', end - 1), what.lastIndexOf('[]', end - 1));
  for (let end = what.length; end > 0; end = before(end)) {
    const above = what.slice(0, end);
    const isEmptyList = list[above] === 'list' && !Object.keys(list).some((other) => other.startsWith(`${above}[]`));
    if (list[above] === 'null' || isEmptyList) return true;
  }
  return false;
}
