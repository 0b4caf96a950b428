/** The options for access control and auditing. */
import { hostNames, matching, networks } from '../option-values.ts';
import { countOption, option, type OptionTable } from '../option.ts';
import type { AccessValues } from '../option-types.ts';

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
    text: "another host name of this node, such as the name of a proxy or a Kubernetes Service. A certificate from the cluster's CA includes it. Without TLS, the console, /metrics and /sd reject other public names",
    expected: 'a host name without a scheme or port (such as ops.example.com), or a comma-separated list of up to 32',
    valueName: 'name',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
  }),
};
