/** `funknode backup to-etcd`: converts a backup's key-value store to a snapshot that etcd can restore. */
import { printable } from '../../../src/model/text/printed-text.ts';
import { storeEtcdSnapshot, type StoreSummary, verifyBackup } from '../../../src/offline.ts';
import { printNotice } from '../../terminal.ts';

/** Writes the snapshot, tells the operator what to do about passwords, and returns what the snapshot contains. */
export async function convertToEtcd(backup: string, file: string): Promise<StoreSummary> {
  const { store, withoutPassword, rootPasswordFile } = await storeEtcdSnapshot(file, await verifyBackup(backup));
  if (rootPasswordFile !== undefined)
    printNotice(
      `root had no password that etcd can verify, so it has a new one, which is in ${printable(rootPasswordFile)}`,
    );
  if (withoutPassword.length > 0)
    printNotice(
      `etcd cannot verify the passwords of these users, so set them again: ${printable(withoutPassword.join(', '))}`,
    );
  if (store.users > 0 && !store.isAuthEnabled)
    printNotice('Authentication is disabled in the backup. Run `etcdctl auth enable` before clients can reach etcd.');
  return store;
}
