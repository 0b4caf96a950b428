/** The options for access control and auditing. */
import type { IpNetwork } from '../../wire/memberlist/network.ts';
import { hostNames, matching, networks } from '../option-values.ts';
import { countOption, option, type OptionTable } from '../option.ts';

export interface AccessOptions {
  /**
   * The path of the audit log file. When authentication is enforced, one line of JSON is written for each denied
   * request and for each request that changes the cluster, its nodes or its users. Default: the node's log.
   */
  readonly auditFile?: string | undefined;
  /**
   * Public host names, such as a proxy's name, that browsers may use to open the console without TLS. Default: none.
   */
  readonly consoleName?: string | readonly string[] | undefined;
  /** How long a token from a password login is valid, in seconds, from 1 to 86,400. Default: 86400. */
  readonly authTokenTtl?: number | undefined;
  /**
   * The networks, such as `10.0.1.0/24`, whose clients have full access to an unsecured node. Other clients can only
   * read the cluster's status, unless they are on this machine or at a member's address. Default: none.
   */
  readonly trustedClients?: string | readonly string[] | undefined;
}

export interface AccessValues {
  readonly auditFile: string | undefined;
  /** The console's host names, in lowercase. */
  readonly consoleName: readonly string[];
  /** The lifetime in seconds. */
  readonly authTokenTtl: number;
  readonly trustedClients: readonly IpNetwork[];
}

export const ACCESS_OPTIONS: OptionTable<AccessValues> = {
  auditFile: option(matching(/^.+$/).optional(), {
    group: 'Monitoring',
    text: 'when authentication is enforced, write an audit log to this file. Each denied request, and each request that changes the cluster, its nodes or its users, is logged as one line of JSON that identifies the caller',
    expected: 'a file',
    valueName: 'file',
    fallback: "the node's log",
  }),
  trustedClients: option(networks().default([]), {
    group: 'Security',
    text: "give clients in these networks, such as 10.0.1.0/24, full access to an unsecured node; other clients can only read the cluster's status",
    expected: 'a network in CIDR notation, or a comma-separated list',
    valueName: 'network',
    fallback: "only this machine and the members' addresses",
    isRepeatable: true,
  }),
  authTokenTtl: countOption([1, 86_400], 86_400, {
    group: 'Security',
    text: "number of seconds for which the token from an etcd client's password login is valid",
    isAdvanced: true,
  }),
  consoleName: option(hostNames().default([]), {
    group: 'Monitoring',
    text: 'public host name under which the console, /metrics and /sd are served without TLS, such as the name of a proxy; not needed for IP addresses or private network names',
    expected: 'a host name without a scheme or port (such as ops.example.com), or a comma-separated list',
    valueName: 'name',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
  }),
};
