/** Passes the counters to the node once a second, for its metrics, and the admission's problem for `/readyz`. */
import type { CumulativeBuckets } from '../base/histogram.ts';
import type { EntityClassStats } from '../model/workloads/entity-counts.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { Admission } from './admission.ts';
import type { BaseContext } from './base-context.ts';
import { classOf } from './calls/messages.ts';
import type { Entities } from './entity.ts';
import type { Host } from './hosting/host.ts';

const INTERVAL_MS = 1_000;

interface ReportContext extends BaseContext {
  readonly admission: Admission;
  readonly host: Host;
  readonly app: Entities;
}

/** Returns a function that stops the reports after a final one. */
export function startReports(runtime: ReportContext): () => void {
  let reported = '';
  let timer: Timer;
  const send = (): void => {
    const { settings, app, admission, node } = runtime;
    const stats = {
      service: settings.name,
      counts: app.stats(),
      classes: readClasses(runtime),
      problem: admission.problem,
    };
    const text = JSON.stringify(stats);
    if (text !== reported) node.handle.reportWorkload({ kind: 'entities', stats });
    reported = text;
  };
  const repeat = (): void => {
    send();
    timer = runtime.timers.after(INTERVAL_MS, repeat);
    timer.keepAlive(false);
  };
  repeat();
  return () => {
    timer.cancel();
    send();
  };
}

function readClasses({ host, classes, isHost }: ReportContext): EntityClassStats[] {
  const depths = new Map<string, number>();
  for (const { entity, size } of host.mailboxes())
    depths.set(classOf(entity), Math.max(size, depths.get(classOf(entity)) ?? 0));
  const copy = ({ buckets, sum, count }: CumulativeBuckets): CumulativeBuckets => ({ buckets, sum, count });
  return (isHost ? classes.entries() : []).map(([name, { callDurations, alarmLateness }]) => ({
    name,
    mailboxDepth: depths.get(name) ?? 0,
    callDurations: copy(callDurations),
    alarmLateness: copy(alarmLateness),
  }));
}
