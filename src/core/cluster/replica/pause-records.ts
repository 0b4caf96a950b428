/** Maintains the list of pauses in the replicated state. The list is a pure function of the log. */
import { ByteReader, type ByteWriter } from '../../../base/bytes.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { LogIndex } from '../../../model/ids.ts';
import {
  type Pause,
  PAUSE_HOLDER_BYTES_MAX,
  PAUSE_REASON_BYTES_MAX,
  PAUSES_MAX,
} from '../../../model/cluster/pause.ts';
import type { Command } from '../../../wire/command/command.ts';

type PauseCommand = Extract<Command, { kind: 'pause' | 'resume' }>;

/**
 * Returns the list of pauses after applying a command. Pauses that have expired as of the command's timestamp are
 * dropped.
 */
export function pausesAfter(before: readonly Pause[], command: PauseCommand, index: LogIndex): readonly Pause[] {
  const { holder, timeMs } = command;
  const others = before.filter((pause) => pause.holder !== holder && pause.endsAt > timeMs);
  if (command.kind === 'resume' || others.length >= PAUSES_MAX) return others;
  const { reason, endsAt, voters } = command;
  return [...others, { holder, reason, endsAt, voters, index }];
}

export function writePauses(out: ByteWriter, pauses: readonly Pause[]): void {
  out.varint(pauses.length);
  for (const { holder, reason, endsAt, voters, index } of pauses)
    out.text(holder).text(reason).u64(endsAt).varint(voters).varint(index);
}

/** Decodes a list of pauses. Throws {@link DecodeError} if the data is malformed. */
export function readPauses(bytes: Uint8Array): Pause[] {
  const reader = new ByteReader(bytes);
  const count = reader.varint();
  if (count > PAUSES_MAX) throw new DecodeError(`too many pauses in a state image: ${count}`);
  const pauses = Array.from({ length: count }, () => ({
    holder: reader.text(PAUSE_HOLDER_BYTES_MAX),
    reason: reader.text(PAUSE_REASON_BYTES_MAX),
    endsAt: reader.u64(),
    voters: reader.varint(),
    index: reader.varint() as LogIndex,
  }));
  reader.end();
  return pauses;
}
