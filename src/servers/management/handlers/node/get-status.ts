/** Implements funk.v1 GetStatus, which returns this node's status in any state. */
import type { GetStatusRequest__Output } from '../../../../gen/funk/v1/GetStatusRequest.ts';
import type { GetStatusResponse } from '../../../../gen/funk/v1/GetStatusResponse.ts';
import { packageVersion } from '../../../../io/package-version.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import { exchangeProgress } from '../../../../io/tls/authority-exchange.ts';
import { certificateTime } from '../../../../io/tls/certificate-time.ts';
import type { NodeId } from '../../../../model/ids.ts';
import { memberFactsOf } from '../../../../model/health/member-facts.ts';
import { observedFindings } from '../../../../model/health/verdict.ts';
import { statusMessage } from '../../node-messages.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export async function getNodeStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): Promise<GetStatusResponse> {
  if (call.request.probe) await context.probePeers?.();
  const { handle, identity, securing, store, issuer } = context;
  const nowMs = new SystemClock().wall();
  const own = { version: packageVersion(), loopDelayMs: handle.stats().loop.delayP99Ms, nowMs };
  const view = handle.view();
  const problems = observedFindings(memberFactsOf(view)).map(({ text, advice }) => `${text} ${advice}`);
  const status = { ...statusMessage(view, handle.now()), ...own, problems };
  if (identity === undefined) return { status, yourAddress: call.caller.address };
  const { leftMs: certificateEndsInMs, isOverdue } = certificateTime(identity.material, nowMs);
  const certificate = { certificateEndsInMs, certificateIsOverdue: isOverdue };
  const notReady = securing?.notReady;
  const changeover = notReady && { securing: { notReady: [...notReady] } };
  const exchange = store?.auth.exchange;
  const isRemoved = (node: NodeId): boolean => issuer?.isRemoved(node) === true;
  const waitingFor = exchange && exchangeProgress(exchange, handle.view().members, isRemoved).waitingFor;
  const authority = { authorityPhase: exchange?.phase ?? '', authorityWaitingFor: [...(waitingFor ?? [])] };
  return { status: { ...status, ...certificate, ...changeover, ...authority }, yourAddress: call.caller.address };
}
