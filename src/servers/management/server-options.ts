/** What the management server needs from its node. */
import type { AccessControl } from '../../api/access/access-control.ts';
import type { ManageWorkload } from '../../api/manage-workload.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Securing } from '../../api/securing.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { CertificateIssuer } from '../../io/tls/certificate-issuer.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { History } from '../../model/ports/history.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { AttachApplication } from './application-stream.ts';
import type { Reload } from './rpc.ts';

export interface ManagementServerOptions {
  readonly handle: NodeHandle;
  /** The listen address. Port 0 selects any free port. */
  readonly endpoint: Endpoint;
  /** Limits connections. Without it, all connections are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** The number of connections that `admit` allows. */
  readonly connectionsMax?: number | undefined;
  readonly logger?: Logger;
  readonly reportFailure: ReportFailure;
  /** The grace period for in-flight calls when the server stops. The default is 5 s. */
  readonly stopGraceMs?: number;
  /** The node's store, which holds users, roles and tokens. */
  readonly store?: StoreAccess;
  /** The access control policy. By default, every caller has full access. */
  readonly access?: AccessControl;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
  readonly issuer?: CertificateIssuer | undefined;
  /** The cluster's event history, in which commands are recorded. */
  readonly history?: History | undefined;
  /** Tests the ports of the node's peers, and updates its health report. */
  readonly probePeers?: (() => Promise<void>) | undefined;
  readonly reload?: Reload | undefined;
  readonly manageWorkload?: ManageWorkload | undefined;
  readonly securing?: Securing | undefined;
  readonly attachApplication?: AttachApplication | undefined;
}
