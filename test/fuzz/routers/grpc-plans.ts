/**
 * A gRPC application that responds according to the plan in each message's text, and reports what it saw of the call.
 */
import { Metadata, type ServerUnaryCall, type status as Status } from '@grpc/grpc-js';
import type { Echo, Word, WordServer } from '../../routing/server/grpc-rig.ts';
import type { Header } from '../awkward-values.ts';
import { PlannedError } from './http-plans.ts';

export interface GrpcPlan {
  readonly code: number;
  readonly details: string;
  readonly metadata: readonly Header[];
  readonly trailers: readonly Header[];
  /** The number of padding bytes after the report in each response. */
  readonly padding: number;
  readonly responses: number;
  /** In `silent` mode, the application responds only after the call has been canceled or its deadline has passed. */
  readonly mode: 'answers' | 'throws' | 'silent';
}

type Call = Pick<ServerUnaryCall<Word, Echo>, 'metadata' | 'getHost' | 'getDeadline' | 'sendMetadata'>;

function toMetadata(fields: readonly Header[]): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of fields) metadata.add(name, name.endsWith('-bin') ? Buffer.from(value) : value);
  return metadata;
}

function report(call: Call, { padding }: GrpcPlan): Echo {
  const read = (name: string): string[] =>
    call.metadata.get(name).map((value) => (typeof value === 'string' ? value.trim() : value.toString('hex')));
  const names = [...Object.keys(call.metadata.toJSON()), '__proto__'].filter((name) => name !== 'content-length');
  const seen = [
    call.getHost(),
    Number.isFinite(Number(call.getDeadline())),
    names.sort().map((name) => [name, read(name)]),
  ];
  return {
    node: JSON.stringify(seen),
    text: '.'.repeat(padding),
    epoch: 0,
  };
}

function begin(call: Call, { text }: Word): GrpcPlan {
  const plan = JSON.parse(text) as GrpcPlan;
  if (plan.mode === 'throws') throw new PlannedError();
  if (plan.metadata.length > 0) call.sendMetadata(toMetadata(plan.metadata));
  return plan;
}

function statusOf({ code, details, trailers }: GrpcPlan): { code: Status; details: string; metadata: Metadata } {
  return { code, details, metadata: toMetadata(trailers) };
}

export function followGrpcPlans({ handlers }: WordServer): void {
  handlers.say = (call, callback) => {
    const plan = begin(call, call.request);
    if (plan.mode === 'silent') call.once('cancelled', () => callback(null, report(call, plan)));
    else if (plan.code === 0) callback(null, report(call, plan), toMetadata(plan.trailers));
    else callback(statusOf(plan));
  };
  handlers.recite = (call) => {
    const plan = begin(call, call.request);
    if (plan.mode === 'silent') return;
    for (let sent = 0; sent < plan.responses; sent++) call.write(report(call, plan));
    if (plan.code === 0) call.end(toMetadata(plan.trailers));
    else call.emit('error', statusOf(plan));
  };
  handlers.talk = (call) => {
    let plan: GrpcPlan | undefined;
    call.on('data', (word: Word) => {
      plan ??= begin(call, word);
      call.write(report(call, plan));
    });
    call.on('end', () => {
      if (plan === undefined || plan.code === 0) call.end();
      else if (plan.mode !== 'silent') call.emit('error', statusOf(plan));
    });
  };
}
