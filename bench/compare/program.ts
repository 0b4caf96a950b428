/** What a compared program is, and what it is given. */
import type { ClusterCredentials } from '../../src/client.ts';
import type { Build } from '../../test/compat/build.ts';
import type { Application } from './application.ts';
import type { LoadShape } from './load.ts';

export type Port = 'management' | 'etcd' | 'http' | 'grpc';

export interface Target {
  /** The address of a node that keeps running. */
  readonly address: string;
  /** The addresses for clients that can fail over. If a node is going to stop, it comes first. */
  readonly addresses: readonly string[];
  readonly access: { readonly credentials?: ClusterCredentials };
  /** A prefix for keys that no other measurement uses. */
  readonly namespace: string;
}

export interface Context extends Target {
  readonly build: Build;
  /** Set if the program runs in the application's process. */
  readonly application: Application | undefined;
  /** Registers a function to call after the load. The last one is called first. */
  defer(close: () => unknown): void;
}

/** Every request has a different index. The first has 0, and those of the load count up from 1. */
export type SendRequest = (index: number) => Promise<unknown>;

export interface ComparedProgram extends LoadShape {
  readonly port: Port;
  open(context: Context): Promise<SendRequest>;
}

export type KeyOf = (index: number) => string;
export const manyKeys: KeyOf = (index) => `key-${index}`;
export const hotKey: KeyOf = () => 'hot';
