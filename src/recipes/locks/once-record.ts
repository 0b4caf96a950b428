/**
 * The record of a job that `once` has completed. A string is stored as plain UTF-8, as in every release. The other
 * records start with a byte that UTF-8 never contains.
 */
import { concatBytes } from '../../base/bytes.ts';
import { decodeValue, encodeValue } from '../../api/value-codec.ts';
import { decodeText, encodeText } from '../store/store.ts';
import { errorMessage, STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

const ENCODED_VALUE = 0xff;
const NOT_STORED = 0xfe;
/** The largest `--max-request-bytes`, which ends the encoding of a huge value early. */
const ENCODED_BYTES_MAX: number = 10 * 1024 * 1024;

/** A job's result, or the reason why it could not be stored. */
export type OnceRecord = { readonly result: unknown } | { readonly problem: string };

export function formatResult(result: unknown): Uint8Array {
  if (typeof result === 'string' && result.length <= ENCODED_BYTES_MAX && result.isWellFormed())
    return encodeText(result);
  try {
    return marked(ENCODED_VALUE, encodeValue(result, 'result', ENCODED_BYTES_MAX));
  } catch (error) {
    // A getter in the result can throw anything.
    return formatProblem(error);
  }
}

export function formatProblem(error: unknown): Uint8Array {
  return marked(NOT_STORED, errorMessage(error, STORED_ERROR_CHARS_MAX));
}

export function parseOnceRecord(record: Uint8Array): OnceRecord {
  if (record[0] === ENCODED_VALUE) return { result: decodeValue(decodeText(record.subarray(1))) };
  if (record[0] === NOT_STORED) return { problem: decodeText(record.subarray(1)) };
  return { result: decodeText(record) };
}

function marked(mark: number, text: string): Uint8Array {
  return concatBytes([Uint8Array.of(mark), encodeText(text)]);
}
