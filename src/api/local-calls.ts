/**
 * Lets a server in this node call the management API in-process, with the same checks, limits and audit records as for
 * an external call.
 */
import type { PeerCertificate } from 'node:tls';

/** The client that sent the request to the server. */
export interface LocalCaller {
  /** The client's address, as `host:port`. */
  readonly address: string;
  /** The certificate that the client presented for the connection, if any. */
  readonly certificate: PeerCertificate | undefined;
  /** Returns a header or metadata value from the request, such as `authorization` or `token`. */
  readonly sent: (name: string) => string | undefined;
}

export interface LocalCall {
  /** The method's full name, such as `funk.v1.Node/Drain`. */
  readonly method: string;
  /** The request in its JSON form. Bytes are encoded in base64, and omitted fields have their default values. */
  readonly request: unknown;
  /** The node that should handle the call. Defaults to this node. */
  readonly node?: string | undefined;
  readonly caller: LocalCaller;
}

export type LocalResponse =
  | { readonly kind: 'done'; readonly response: unknown }
  /** `status` is a gRPC status code. */
  | { readonly kind: 'refused'; readonly status: number; readonly text: string };

/** Performs a management call. It never rejects. */
export type CallManagement = (call: LocalCall) => Promise<LocalResponse>;
