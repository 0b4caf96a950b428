/** The version of etcd whose API this is: clients ask for it before they use what came later. */
export const ETCD_VERSION = '3.4.0';
