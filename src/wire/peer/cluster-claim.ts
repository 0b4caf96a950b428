/**
 * Encodes and decodes a `ClusterClaim`. Any bytes after the known fields are ignored, so later versions can append
 * fields.
 */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { CLUSTER_CONTENTS, type ClusterClaim, REPLACED_MAX } from '../../model/cluster/cluster-claim.ts';
import { isClusterId } from '../../model/ids.ts';
import { readId, readOptionalId } from '../decoded.ts';

const NO_CONTENTS = 0xff;

export function writeClaim(out: ByteWriter, claim: ClusterClaim): void {
  out.text(claim.clusterId).bool(claim.isLed).varint(claim.voters).varint(claim.learners).bool(claim.hasKeys);
  out.varint(claim.mapIndex).varint(claim.lowestEpoch);
  const replaces = claim.replaces.slice(-REPLACED_MAX);
  out.varint(replaces.length);
  for (const clusterId of replaces) out.text(clusterId);
  out.text(claim.yieldsTo ?? '');
  out.u8(claim.contents === undefined ? NO_CONTENTS : CLUSTER_CONTENTS.indexOf(claim.contents));
  out.varint(claim.highestEpoch).varint(claim.revision);
}

/** Reads a claim. Throws {@link DecodeError} if the data is malformed. */
export function readClaim(reader: ByteReader): ClusterClaim {
  const clusterId = readId(reader, isClusterId);
  const isLed = reader.bool();
  const voters = reader.varint();
  const learners = reader.varint();
  const hasKeys = reader.bool();
  const mapIndex = reader.varint();
  const lowestEpoch = reader.varint();
  const count = reader.varint();
  if (count > REPLACED_MAX) throw new DecodeError(`a cluster claim lists too many replaced clusters: ${count}`);
  const replaces = Array.from({ length: count }, () => readId(reader, isClusterId));
  const yieldsTo = readOptionalId(reader, isClusterId);
  const contents = CLUSTER_CONTENTS[reader.u8()];
  const tokens = { highestEpoch: reader.varint(), revision: reader.varint() };
  const claim = { clusterId, isLed, voters, learners, hasKeys, mapIndex, ...tokens, lowestEpoch, replaces, yieldsTo };
  return contents === undefined ? claim : { ...claim, contents };
}
