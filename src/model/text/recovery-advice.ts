/** The advice for a node that cannot use its data. It states when the command is safe, and what it costs. */
export const REJOIN_ADVICE: string =
  'If the rest of this cluster has a leader, set the data aside (funknode recover rejoin) and start the node again: it ' +
  'copies the data, and nothing is lost. If not, this may be the only copy of some writes: start the other nodes ' +
  'first, or see funknode recover --help';

export function staleBackupText(node: string, reason: string): string {
  return (
    `no backup was taken, because node ${node} may lack acknowledged writes (${reason}): ` +
    'use another node, or run "funkctl backup --stale" to save the data that this one has ' +
    '("funknode backup save" on its machine, if it has had no leader since it restarted)'
  );
}
