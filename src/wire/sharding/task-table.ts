/** Encodes a map's task table, for log entries and snapshot images. */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { CARRIERS_MAX, TASK_RANGES_MAX, type TaskTable } from '../../model/workloads/task-table.ts';

/** A set's name, and the mark of a numbered set. */
const SET_BYTES_MAX = 65;

export function writeTaskTable(writer: ByteWriter, table: TaskTable): ByteWriter {
  writer.varint(table.length);
  for (const { set, carriers } of table) writer.text(set).varint(carriers);
  return writer;
}

export function readTaskTable(reader: ByteReader): TaskTable {
  const length = reader.varint();
  if (length > TASK_RANGES_MAX) throw new DecodeError(`a task table has ${length} ranges`);
  return Array.from({ length }, () => {
    const set = reader.text(SET_BYTES_MAX);
    const carriers = reader.varint();
    if (carriers > CARRIERS_MAX) throw new DecodeError(`a task set has ${carriers} carriers`);
    return { set, carriers };
  });
}
