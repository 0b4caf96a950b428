/** Drops events of a turn that a later event of the same turn replaces. */
import type { ClusterEffect } from '../core/cluster/messages.ts';

/**
 * Keeps only the last shard map and the last configuration of a turn. A restarted node that replays its log would else report its whole history.
 */
export function withoutReplaced(effects: readonly ClusterEffect[]): readonly ClusterEffect[] {
  if (!effects.some(isReplaceable)) return effects;
  const last = new Map<string, ClusterEffect>();
  for (const effect of effects) if (isReplaceable(effect)) last.set(effect.event.kind, effect);
  return effects.filter((effect) => !isReplaceable(effect) || last.get(effect.event.kind) === effect);
}

function isReplaceable(effect: ClusterEffect): effect is Extract<ClusterEffect, { kind: 'notify' }> {
  return (
    effect.kind === 'notify' &&
    (effect.event.kind === 'configurationChanged' || effect.event.kind === 'shardMapChanged')
  );
}
