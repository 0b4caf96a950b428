/** The etcd version whose API this server implements. Clients check it before they use newer features. */
export const ETCD_VERSION = '3.4.0';
