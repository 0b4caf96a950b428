import assert from 'node:assert/strict';
import { endianness } from 'node:os';
import { it } from 'node:test';
import { parseRetransmissions } from '../../../src/io/platform/unacknowledged-data.ts';

const TABLE = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 01005B0A:9C40 02005B0A:1F90 01 000000B4:00000000 01:00000270 0000000A     0        0 101 2
   1: 01005B0A:9C40 03005B0A:1F90 01 00000000:00000000 02:00000010 00000000     0        0 102 2
   2: 01005B0A:9C41 03005B0A:1F90 02 00000001:00000000 01:00000010 00000003     0        0 103 2
   0: 910000FD000000000000000001000000:9C42 910000FD000000000000000002000000:1F90 01 00001000:00000000 04:00000010 00000000 0
`;

it('lists only established connections with unacknowledged data', { skip: endianness() !== 'LE' }, () => {
  const expected = { '40000 10.91.0.2 8080': 10, '40002 fd00:91::2 8080': 0 };
  assert.deepEqual(Object.fromEntries(parseRetransmissions(TABLE)), expected);
});
