/** Converts a large protobuf message to JSON one chunk at a time. The text is the same as for a small message. */
import { present } from '../../../base/assert.ts';
import { decodeMessage, type Field, fieldsOf, type MessageName } from '../../../wire/etcd/message-codec.ts';
import type { MessagePart } from '../../../wire/etcd/message-parts.ts';
import { jsonText, messageToJson } from './json-codec.ts';

export function* jsonChunks(name: MessageName, parts: readonly MessagePart[]): Generator<string> {
  const toJson = (bytes: Uint8Array): Readonly<Record<string, unknown>> =>
    messageToJson(name, decodeMessage(name, bytes));
  let isFirst = true;
  /** The repeated field whose array has not been closed yet. */
  let openList: Field | undefined;
  /** Returns the text that precedes the next value of `field`, or the next complete fields if it is undefined. */
  const lead = (field: Field | undefined): string => {
    if (field !== undefined && field === openList) return ',';
    const separator = `${openList === undefined ? '' : ']'}${isFirst ? '' : ','}`;
    isFirst = false;
    openList = field?.isList === true ? field : undefined;
    return field === undefined ? separator : `${separator}"${field.protoName}":${field.isList ? '[' : ''}`;
  };
  yield '{';
  for (const part of parts) {
    if (part instanceof Uint8Array) {
      const members = jsonText(toJson(part)).slice(1, -1);
      if (members !== '') yield lead(undefined) + members;
      continue;
    }
    const field = present(
      fieldsOf(name).find(({ number }) => number === part.field),
      'a part must be a field of its message',
    );
    if ('parts' in part) {
      yield lead(field);
      yield* jsonChunks(field.type as MessageName, part.parts);
      continue;
    }
    for (const chunk of part.chunks()) {
      // Lists contain only base64 text and numbers, so nothing needs to be escaped.
      const text = JSON.stringify(toJson(chunk)[field.protoName]);
      yield lead(field) + (field.isList ? text.slice(1, -1) : text);
    }
  }
  yield openList === undefined ? '}' : ']}';
}
