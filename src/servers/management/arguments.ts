/** Validates node IDs and addresses in requests. */
import { type Endpoint, invalidEndpointMessage, parseEndpoint } from '../../model/endpoint.ts';
import { isNodeId, type NodeId } from '../../model/ids.ts';
import { InvalidRequestError } from '../../api/management/errors.ts';

/** The default gossip port, for addresses that do not specify one. */
const GOSSIP_PORT = 7946;
/** The maximum number of addresses in a request. It is limited because a join tries each of them. */
const ADDRESSES_MAX = 64;

export function requireNodeId(text: string): NodeId {
  if (isNodeId(text)) return text;
  if (text === '') throw new InvalidRequestError('the request does not specify a node');
  throw new InvalidRequestError('a node id must consist of 1 to 64 letters, digits, "-", "." and "_"');
}

export function requireAddresses(texts: readonly string[]): readonly Endpoint[] {
  if (texts.length === 0) throw new InvalidRequestError('the request does not specify an address');
  if (texts.length > ADDRESSES_MAX)
    throw new InvalidRequestError(`a request may contain at most ${ADDRESSES_MAX} addresses`);
  return texts.map((text) => {
    const endpoint = parseEndpoint(text, GOSSIP_PORT);
    if (endpoint === undefined || endpoint.port === 0) throw new InvalidRequestError(invalidEndpointMessage(text));
    return endpoint;
  });
}
