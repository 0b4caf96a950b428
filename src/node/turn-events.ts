/** Drops events that are superseded by a later event in the same turn. */
import type { ClusterEffect } from '../core/cluster/messages.ts';

/**
 * Keeps only the last shard map event and the last configuration event in a turn. Otherwise, a restarted node would
 * report its whole history while it replays its log.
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
