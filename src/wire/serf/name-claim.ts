/**
 * The request and response that two funknodes with the same name exchange to decide which of them keeps the name. They
 * are sent on a dedicated stream, with type bytes that Serf does not use. Each contains the sender's identity, and the
 * state that it was in when it first encountered the other node.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { NameClaim } from '../../model/gossip/name-claim.ts';
import { MsgpackReader } from '../msgpack/reader.ts';
import { MsgpackWriter } from '../msgpack/writer.ts';
import { readClaim, writeClaim } from '../peer/cluster-claim.ts';
import { tryDecodeSerf, type SerfDecodeFailure } from './messages.ts';

export interface NameClaimMessage {
  readonly kind: 'nameClaim' | 'nameClaimResponse';
  readonly claim: NameClaim;
  /**
   * The run ID of the process that the request is intended for, or an empty string if the sender does not know it yet.
   */
  readonly to: string;
}

const TYPES = { nameClaim: 0xf3, nameClaimResponse: 0xf4 } as const;
const FIELD_BYTES_MAX = 1_024;
export const NAME_CLAIM_BYTES_MAX: number = 4_096;

export function encodeNameClaim({ kind, claim, to }: NameClaimMessage): Uint8Array {
  const { node, clusterName, run, dataId, stage, lastIndex, term, address, cluster } = claim;
  const out = new MsgpackWriter().u8(TYPES[kind]).mapHeader(cluster === undefined ? 10 : 12);
  if (cluster !== undefined) {
    const encoded = new ByteWriter();
    writeClaim(encoded, cluster.claim);
    out.text('Claim').bytes(encoded.finish()).text('Status').text(cluster.status);
  }
  out
    .text('Cluster')
    .text(clusterName)
    .text('Host')
    .text(address.host)
    .text('LastIndex')
    .int(lastIndex)
    .text('Node')
    .text(node);
  out.text('Port').int(address.port).text('Run').text(run).text('Stamp').text(dataId);
  return out.text('Standing').int(stage).text('Term').int(term).text('To').text(to).finish();
}

interface RawClaim {
  readonly Claim: Uint8Array | undefined;
  readonly Status: string;
  readonly Cluster: string;
  readonly Host: string;
  readonly LastIndex: number;
  readonly Node: string;
  readonly Port: number;
  readonly Run: string;
  readonly Stamp: string;
  readonly Standing: number;
  readonly Term: number;
  readonly To: string;
}

/**
 * Decodes a name claim, and returns a failure instead of throwing. Returns undefined for other messages, such as
 * Serf's.
 */
export function decodeNameClaim(bytes: Uint8Array): NameClaimMessage | SerfDecodeFailure | undefined {
  const [type] = bytes;
  if (type !== TYPES.nameClaim && type !== TYPES.nameClaimResponse) return undefined;
  return tryDecodeSerf(() => {
    const reader = new MsgpackReader(bytes, 1, NAME_CLAIM_BYTES_MAX);
    const zero: RawClaim = {
      Claim: undefined,
      Status: '',
      Cluster: '',
      Host: '',
      LastIndex: 0,
      Node: '',
      Port: 0,
      Run: '',
      Stamp: '',
      Standing: 0,
      Term: 0,
      To: '',
    };
    const text = (r: MsgpackReader): string => r.text(FIELD_BYTES_MAX);
    const count = (r: MsgpackReader): number => r.u64();
    const raw = reader.struct(
      {
        Claim: (r) => r.bytesOrNil(FIELD_BYTES_MAX),
        Status: text,
        Cluster: text,
        Host: text,
        LastIndex: count,
        Node: text,
        Port: (r) => r.u16(),
        Run: text,
        Stamp: text,
        Standing: count,
        Term: count,
        To: text,
      },
      zero,
    );
    const claim = {
      node: raw.Node,
      clusterName: raw.Cluster,
      ...(raw.Claim && {
        cluster: {
          claim: readClaim(new ByteReader(raw.Claim)),
          status: raw.Status,
        },
      }),
      run: raw.Run,
      dataId: raw.Stamp,
      stage: raw.Standing,
      lastIndex: raw.LastIndex,
      term: raw.Term,
      address: { host: raw.Host, port: raw.Port },
    };
    return { kind: type === TYPES.nameClaim ? 'nameClaim' : 'nameClaimResponse', claim, to: raw.To };
  });
}
