/** How a server of this node asks for what the management port offers: with the same checks, limits and notes as for a call from outside. */
import type { PeerCertificate } from 'node:tls';

/** Who has asked the server. */
export interface Asker {
  /** `host:port` */
  readonly address: string;
  /** By which the connection is secured; undefined without one. */
  readonly certificate: PeerCertificate | undefined;
  /** What came with the request, by its name: `authorization`, `token`. */
  readonly sent: (name: string) => string | undefined;
}

export interface LocalCall {
  /** `funk.v1.Node/Drain` */
  readonly method: string;
  /** As JSON has it: bytes in base64, absent fields with their defaults. */
  readonly request: unknown;
  /** The node that is to answer; this one unless given. */
  readonly node?: string | undefined;
  readonly asker: Asker;
}

export type LocalAnswer =
  | { readonly kind: 'done'; readonly response: unknown }
  /** `status`: of gRPC. */
  | { readonly kind: 'refused'; readonly status: number; readonly text: string };

/** Never rejects. */
export type AskManagement = (call: LocalCall) => Promise<LocalAnswer>;
