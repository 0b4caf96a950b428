/**
 * The etcd release whose API this server implements. Clients check it before they use newer features. For example,
 * kube-apiserver sends watch progress requests only to 3.5.13 and later.
 */
export const ETCD_VERSION = '3.5.33';

/** As in etcd, the cluster version has no patch level. */
export const ETCD_CLUSTER_VERSION = '3.5.0';
