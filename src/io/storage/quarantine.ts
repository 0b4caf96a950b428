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
export function moveDataAside(disk: DiskPort, directory: string, name: string): string {
  writeNote(disk, directory, name);
  finishMovingAside(disk, directory);
  return `${directory}/quarantine/${name}`;
}

/**
 * Moves the data to `quarantine/`, and then activates the durable data in `incoming/`. After a crash, the directory has
 * either the old or the new data.
 */
export function replaceData(disk: DiskPort, directory: string, name: string): void {
  writeNote(disk, directory, `replace ${name}`);
  finishMovingAside(disk, directory);
}

/** Activates the durable data in `incoming/`, in a directory that has no other data. */
export function placeData(disk: DiskPort, directory: string): void {
  writeNote(disk, directory, PLACE);
  finishMovingAside(disk, directory);
}

/** Returns true if an interrupted move must be completed before the directory is read. */
export function isMoveInProgress(disk: DiskPort, directory: string): boolean {
  return disk.exists(`${directory}/${NOTE}`);
}

/**
 * Completes an interrupted move. It is called at every start, before anything is read. Returns true if it activated new
 * data.
 */
export function finishMovingAside(disk: DiskPort, directory: string): boolean {
  const note = `${directory}/${NOTE}`;
  for (const name of DRAFTS) if (disk.exists(`${directory}/${name}`)) disk.remove(`${directory}/${name}`);
  if (!disk.exists(note)) {
    discardIncoming(disk, directory);
    return false;
  }
  const text = fromUtf8(readWholeFile(disk, note)).trimEnd();
  const isReplaced = text === PLACE || text.startsWith('replace ');
  if (text !== PLACE) {
    const name = NOTE_FORMAT.exec(text)?.[1];
    if (name === undefined) throw new DamagedLogError(note, 0, 'it does not name a directory');
    moveToQuarantine(disk, directory, `${directory}/quarantine/${name}`);
    // From here on, the directory holds the new data, which must not be moved away if this function runs again after a
    // crash.
    if (isReplaced) writeNote(disk, directory, PLACE);
  }
  if (isReplaced) activateIncoming(disk, directory);
  disk.remove(note);
  disk.syncDirectory(directory);
  return isReplaced;
}

function moveToQuarantine(disk: DiskPort, directory: string, aside: string): void {
  disk.makeDirectory(`${directory}/quarantine`);
  disk.makeDirectory(aside);
  // The target's directory entry must be durable first. Otherwise, a crash could lose the directory along with the data
  // moved into it.
  disk.syncDirectory(`${directory}/quarantine`);
  disk.syncDirectory(directory);
  for (const moved of MOVED)
    if (disk.exists(`${directory}/${moved}`)) disk.rename(`${directory}/${moved}`, `${aside}/${moved}`);
  disk.syncDirectory(aside);
  disk.syncDirectory(directory);
}

function activateIncoming(disk: DiskPort, directory: string): void {
  const incoming = `${directory}/${INCOMING}`;
  if (!disk.exists(incoming)) return;
  for (const moved of MOVED)
    if (disk.exists(`${incoming}/${moved}`)) disk.rename(`${incoming}/${moved}`, `${directory}/${moved}`);
  disk.syncDirectory(directory);
  disk.syncDirectory(incoming);
  disk.removeDirectory(incoming);
}

/** Removes prepared data that was never activated. */
function discardIncoming(disk: DiskPort, directory: string): void {
  const incoming = `${directory}/${INCOMING}`;
  if (!disk.exists(incoming)) return;
  for (const inner of ['wal', 'snap']) {
    const path = `${incoming}/${inner}`;
    if (!disk.exists(path)) continue;
    for (const name of disk.list(path)) disk.remove(`${path}/${name}`);
    disk.removeDirectory(path);
  }
  for (const name of disk.list(incoming)) disk.remove(`${incoming}/${name}`);
  disk.removeDirectory(incoming);
  disk.syncDirectory(directory);
}

function writeNote(disk: DiskPort, directory: string, text: string): void {
  writeFileDurably(disk, directory, NOTE, utf8(`${text}\n`));
}
