/** Reads the status of a failed `@grpc/grpc-js` call. */
import { Metadata, status, type StatusObject } from '@grpc/grpc-js';
import { errorMessage } from '../model/text/error-text.ts';

/**
 * Returns the status in a call's error. A stream also emits Node.js errors, such as ERR_STREAM_PUSH_AFTER_EOF if a
 * message arrives after the deadline. They are treated like a lost connection, because the outcome is unknown.
 */
export function statusOf(error: unknown): StatusObject {
  const { code, details, metadata = new Metadata() } = (error ?? {}) as Partial<StatusObject>;
  if (typeof code === 'number' && typeof details === 'string')
    return { code, details: withoutResolutionNote(details), metadata };
  return { code: status.UNAVAILABLE, details: withoutResolutionNote(errorMessage(error)), metadata };
}

/**
 * Returns true if the stream was reset without a status, as it is by a proxy or by a server that stops. grpc-js reports
 * that with codes that a server also uses to reject a call, although the outcome is unknown.
 */
export function wasReset({ code, details }: Pick<StatusObject, 'code' | 'details'>): boolean {
  if (code === status.CANCELLED) return details === 'Call cancelled';
  return code === status.INTERNAL && details.startsWith('Received RST_STREAM');
}

/** grpc-js ends the details of a failed connection with a note from its resolver, which is usually empty. */
function withoutResolutionNote(details: string): string {
  return details.replace(/\.? Resolution note: ?$/, '');
}
