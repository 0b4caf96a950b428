/** Calls a fake leader's management methods in-process, with the same encoding, permissions and errors as over gRPC. */
import type { TestContext } from 'node:test';
import { status } from '@grpc/grpc-js';
import type { ManagementServerOptions } from '../../../src/servers/management/server-options.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { serve } from './cluster-of-two.ts';

export interface LocalNode {
  readonly handle: FakeNodeHandle;
  /** Calls a method of `funk.v1`, such as `Node/Drain`. It rejects with a message of the form `STATUS: text`. */
  readonly call: <Response = Record<string, unknown>>(
    method: string,
    request?: object,
    token?: string,
  ) => Promise<Response>;
}

export async function localLeader(t: TestContext, options: Partial<ManagementServerOptions> = {}): Promise<LocalNode> {
  const { handle, server } = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), options);
  t.after(() => server.close());
  const call = async <Response>(method: string, request: object = {}, token?: string): Promise<Response> => {
    const sent = (name: string): string | undefined => (name === 'token' ? token : undefined);
    const caller = { address: '127.0.0.1:5', certificate: undefined, sent };
    const result = await server.callLocally({ method: `funk.v1.${method}`, request, caller });
    if (result.kind === 'refused') throw new Error(`${status[result.status]}: ${result.text}`);
    return result.response as Response;
  };
  return { handle, call };
}
