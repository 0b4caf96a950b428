/** Connects a node with the entities that the application runs on it. */
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import type { EntityOutcome, EntityRequest } from '../model/workloads/entity-requests.ts';

/** Executes an operator's request for the entities with this `name`. It never rejects. */
export type ManageEntities = (name: string, request: EntityRequest, signal: AbortSignal) => Promise<EntityOutcome>;

export interface EntityService {
  /** The value for the tag `fn.entities`. */
  readonly state: string | undefined;
  /** The reason why the cluster refuses these entities, if it does. */
  readonly refusal: Error | undefined;
  /** It never rejects. */
  manage(request: EntityRequest): Promise<EntityOutcome>;
}

/** The symbols are global, because a framework can bundle several copies of this package into one process. */
const SERVICES: unique symbol = Symbol.for('funknode.entityServices');
const IDENTITY: unique symbol = Symbol.for('funknode.tlsIdentity');

/** Gives a node's entities access to its TLS identity. */
export function provideIdentity(node: object, get: () => TlsIdentity | undefined): void {
  Object.defineProperty(node, IDENTITY, { get });
}

/** Returns the TLS identity of a running node, or undefined if the node is not secured. */
export function identityOf(node: object): TlsIdentity | undefined {
  if (!(IDENTITY in node)) throw new TypeError('the node and the entities come from different versions of funknode');
  return node[IDENTITY] as TlsIdentity | undefined;
}

/** Returns a node's entity services by name. */
export function entityServicesOf(node: object): Map<string, EntityService> {
  if (!(SERVICES in node)) Object.defineProperty(node, SERVICES, { value: new Map() });
  return Reflect.get(node, SERVICES) as Map<string, EntityService>;
}
