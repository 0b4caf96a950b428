/**
 * Moves the data of a directory to `quarantine/<time>/`. The next start is then that of a new member, or continues with data prepared in
 * `incoming/`. Never deletes data. A note describes the move, and the next start completes it after a crash: writing the note is the commit point.
 * raft.md 9.5 (dissolve), 11.1, 14.
 */
import { fromUtf8, utf8 } from '../../base/bytes.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { DamagedLogError } from './disk-errors.ts';
import { readWholeFile, writeFileDurably } from './disk-files.ts';

/** Folder in which new data is prepared; it is ignored until it is activated. */
export const INCOMING = 'incoming';
const NOTE = 'ASIDE';
const MOVED: readonly string[] = ['IDENTITY', 'CLUSTER', 'wal', 'snap'];
/** Suffix of temporary files. */
const DRAFTS: readonly string[] = [`${NOTE}.tmp`, 'IDENTITY.tmp', 'CLUSTER.tmp', 'DISSOLVED.tmp'];
/** The note: data is being moved to this folder of `quarantine/`; with the second form, `incoming/` then takes its place. */
const NOTE_FORMAT = /^(?:replace )?([0-9A-Za-z_-]{1,64})$/;
/** Only the latter. Folders of `quarantine/` have times as names, so this one is free. */
const PLACE = 'place';

/** Returns the new location of the data. The log must be closed. */
export function moveDataAside(disk: DiskPort, folder: string, name: string): string {
  writeNote(disk, folder, name);
  finishMovingAside(disk, folder);
  return `${folder}/quarantine/${name}`;
}

/** The same, and then activates the durable data in `incoming/`. After a crash, the directory has the old or the new data. */
export function replaceData(disk: DiskPort, folder: string, name: string): void {
  writeNote(disk, folder, `replace ${name}`);
  finishMovingAside(disk, folder);
}

/** Activates the durable data in `incoming/` of a directory without data. */
export function placeData(disk: DiskPort, folder: string): void {
  writeNote(disk, folder, PLACE);
  finishMovingAside(disk, folder);
}

/** Whether an interrupted move must be completed before reading. */
export function isMoveUnderWay(disk: DiskPort, folder: string): boolean {
  return disk.exists(`${folder}/${NOTE}`);
}

/** Called at each start, before anything is read. True when it has activated new data. */
export function finishMovingAside(disk: DiskPort, folder: string): boolean {
  const note = `${folder}/${NOTE}`;
  for (const name of DRAFTS) if (disk.exists(`${folder}/${name}`)) disk.remove(`${folder}/${name}`);
  if (!disk.exists(note)) {
    discardIncoming(disk, folder);
    return false;
  }
  const text = fromUtf8(readWholeFile(disk, note)).trimEnd();
  const isReplaced = text === PLACE || text.startsWith('replace ');
  if (text !== PLACE) {
    const name = NOTE_FORMAT.exec(text)?.[1];
    if (name === undefined) throw new DamagedLogError(note, 0, 'it does not name a directory');
    takeAway(disk, folder, `${folder}/quarantine/${name}`);
    // From here on the folder has the new data, which a repetition after a crash must not move away.
    if (isReplaced) writeNote(disk, folder, PLACE);
  }
  if (isReplaced) putInPlace(disk, folder);
  disk.remove(note);
  disk.syncFolder(folder);
  return isReplaced;
}

function takeAway(disk: DiskPort, folder: string, aside: string): void {
  disk.makeFolder(`${folder}/quarantine`);
  disk.makeFolder(aside);
  // The name of the target folder must be durable first, or the data would be lost with it.
  disk.syncFolder(`${folder}/quarantine`);
  disk.syncFolder(folder);
  for (const moved of MOVED)
    if (disk.exists(`${folder}/${moved}`)) disk.rename(`${folder}/${moved}`, `${aside}/${moved}`);
  disk.syncFolder(aside);
  disk.syncFolder(folder);
}

function putInPlace(disk: DiskPort, folder: string): void {
  const incoming = `${folder}/${INCOMING}`;
  if (!disk.exists(incoming)) return;
  for (const moved of MOVED)
    if (disk.exists(`${incoming}/${moved}`)) disk.rename(`${incoming}/${moved}`, `${folder}/${moved}`);
  disk.syncFolder(folder);
  disk.syncFolder(incoming);
  disk.removeFolder(incoming);
}

/** Removes prepared data that was never activated. */
function discardIncoming(disk: DiskPort, folder: string): void {
  const incoming = `${folder}/${INCOMING}`;
  if (!disk.exists(incoming)) return;
  for (const inner of ['wal', 'snap']) {
    const path = `${incoming}/${inner}`;
    if (!disk.exists(path)) continue;
    for (const name of disk.list(path)) disk.remove(`${path}/${name}`);
    disk.removeFolder(path);
  }
  for (const name of disk.list(incoming)) disk.remove(`${incoming}/${name}`);
  disk.removeFolder(incoming);
  disk.syncFolder(folder);
}

function writeNote(disk: DiskPort, folder: string, text: string): void {
  writeFileDurably(disk, folder, NOTE, utf8(`${text}\n`));
}
