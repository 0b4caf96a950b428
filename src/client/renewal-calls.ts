/** Makes the calls that renew a credential, at whichever node responds. */
import { CHANNEL_OPTIONS } from '../api/management/grpc-options.ts';
import { loadProtos } from '../api/management/protos.ts';
import { callUnary } from '../api/management/unary-call.ts';
import { deadlineIn } from '../io/deadlines.ts';
import type { Credential } from '../io/tls/credential-file.ts';
import { grpcClient } from '../io/tls/grpc-client.ts';
import { SecureConnect } from '../io/tls/secure-connect.ts';
import { type Endpoint, formatEndpoint, grpcTarget, parseEndpoint } from '../model/endpoint.ts';
import { CallRefusedError } from './client-errors.ts';
import { isCaBeingRotated, renewLogin } from './login.ts';

const CALL_TIMEOUT_MS = 10_000;
/** The number of nodes that one search tries. */
const NODES_MAX = 32;

export interface RenewalNodes {
  readonly nodes: () => Iterable<Endpoint> | AsyncIterable<Endpoint>;
  readonly isCanceled: () => boolean;
}

/** Resolves with false if no node responds. */
export function isRotatingAtAnyNode(credential: Credential, search: RenewalNodes): Promise<boolean> {
  return atAnyNode(search, (at, signal) => isCaBeingRotated(at, credential, signal)).catch(() => false);
}

/** Only voters issue certificates, so the first node that refuses is asked where they are. */
export function renewAtAnyNode(credential: Credential, search: RenewalNodes): Promise<Credential> {
  const renew = (at: Endpoint, signal: AbortSignal): Promise<Credential> => renewLogin(at, credential, { signal });
  let voters: readonly Endpoint[] = [];
  return atAnyNode(search, async (at, signal) => {
    try {
      return await renew(at, signal);
    } catch (error) {
      if (!(error instanceof CallRefusedError) || voters.length > 0) throw error;
      voters = await listVoters(at, credential).catch(() => []);
      if (voters.length === 0) throw error;
      return await atAnyNode({ ...search, nodes: () => voters }, renew);
    }
  });
}

async function listVoters(at: Endpoint, { certificate, key, authorities, domain }: Credential): Promise<Endpoint[]> {
  const material = { certificate, key, authorities, domain };
  const client = grpcClient(new SecureConnect({ plain: 'refused', material }), grpcTarget(at), CHANNEL_OPTIONS);
  try {
    const options = { deadline: deadlineIn(CALL_TIMEOUT_MS), signal: undefined, errorOf: (error: Error) => error };
    const { members } = await callUnary(client, loadProtos().node.ListMembers, { status: 'alive' }, options);
    return members.filter(({ kind }) => kind === 'voter').flatMap((one) => parseEndpoint(one.managementAddress) ?? []);
  } finally {
    client.close();
  }
}

/** If all nodes fail, it rejects with a refusal if there was one, because that says more than a connection error. */
async function atAnyNode<T>(search: RenewalNodes, call: (at: Endpoint, signal: AbortSignal) => Promise<T>): Promise<T> {
  const tried = new Set<string>();
  let failure: unknown = new Error('no node is known');
  for await (const at of search.nodes()) {
    if (tried.has(formatEndpoint(at))) continue;
    tried.add(formatEndpoint(at));
    try {
      return await call(at, AbortSignal.timeout(CALL_TIMEOUT_MS));
    } catch (error) {
      if (!(failure instanceof CallRefusedError)) failure = error;
    }
    if (tried.size >= NODES_MAX || search.isCanceled()) break;
  }
  throw failure;
}
