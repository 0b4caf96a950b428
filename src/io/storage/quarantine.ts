/**
 * Moves a directory's data to `quarantine/<time>/`. The node then starts as a new member, or continues with the data
 * prepared in `incoming/`. Data is never deleted.
 *
 * A marker file (the note) records the move, so that the next start can complete it after a crash. Writing the note is
 * the commit point. See raft.md 9.5 (dissolve), 11.1 and 14.
 */
import { fromUtf8, utf8 } from '../../base/bytes.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { DamagedLogError } from './disk-errors.ts';
import { readWholeFile, writeFileDurably } from './disk-files.ts';

/** The directory where new data is prepared. It is ignored until it is activated. */
export const INCOMING = 'incoming';
const NOTE = 'ASIDE';
const MOVED: readonly string[] = ['IDENTITY', 'CLUSTER', 'wal', 'snap'];
/** The temporary files that a crash may leave behind. */
const DRAFTS: readonly string[] = [`${NOTE}.tmp`, 'IDENTITY.tmp', 'CLUSTER.tmp', 'DISSOLVED.tmp'];
/**
 * The note names the subdirectory of `quarantine/` that the data is being moved to. With the `replace` prefix, the data
 * in `incoming/` is activated afterward.
 */
const NOTE_FORMAT = /^(?:replace )?([0-9A-Za-z_-]{1,64})$/;
/**
 * The note content that means that `incoming/` only needs to be activated. It cannot collide with a subdirectory of
 * `quarantine/`, because those are named after timestamps.
 */
const PLACE = 'place';

/** Moves the data to `quarantine/` and returns its new location. The log must be closed. */
export function moveDataAside(disk: DiskPort, folder: string, name: string): string {
  writeNote(disk, folder, name);
  finishMovingAside(disk, folder);
  return `${folder}/quarantine/${name}`;
}

/**
 * Moves the data to `quarantine/`, and then activates the durable data in `incoming/`. After a crash, the directory has
 * either the old or the new data.
 */
export function replaceData(disk: DiskPort, folder: string, name: string): void {
  writeNote(disk, folder, `replace ${name}`);
  finishMovingAside(disk, folder);
}

/** Activates the durable data in `incoming/`, in a directory that has no other data. */
export function placeData(disk: DiskPort, folder: string): void {
  writeNote(disk, folder, PLACE);
  finishMovingAside(disk, folder);
}

/** Returns true if an interrupted move must be completed before the directory is read. */
export function isMoveInProgress(disk: DiskPort, folder: string): boolean {
  return disk.exists(`${folder}/${NOTE}`);
}

/**
 * Completes an interrupted move. It is called at every start, before anything is read. Returns true if it activated new
 * data.
 */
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
    moveToQuarantine(disk, folder, `${folder}/quarantine/${name}`);
    // From here on, the directory holds the new data, which must not be moved away if this function runs again after a
    // crash.
    if (isReplaced) writeNote(disk, folder, PLACE);
  }
  if (isReplaced) activateIncoming(disk, folder);
  disk.remove(note);
  disk.syncFolder(folder);
  return isReplaced;
}

function moveToQuarantine(disk: DiskPort, folder: string, aside: string): void {
  disk.makeFolder(`${folder}/quarantine`);
  disk.makeFolder(aside);
  // The target's directory entry must be durable first. Otherwise, a crash could lose the directory along with the data
  // moved into it.
  disk.syncFolder(`${folder}/quarantine`);
  disk.syncFolder(folder);
  for (const moved of MOVED)
    if (disk.exists(`${folder}/${moved}`)) disk.rename(`${folder}/${moved}`, `${aside}/${moved}`);
  disk.syncFolder(aside);
  disk.syncFolder(folder);
}

function activateIncoming(disk: DiskPort, folder: string): void {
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
