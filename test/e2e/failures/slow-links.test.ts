/** Runs real nodes on slow and long links. The benchmark checks the joins, the traffic, the puts and the elections. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { skipWithout } from '../../peers/peer.ts';
import { skipWithoutNamespaces } from '../support/network-namespaces.ts';

const BENCHMARK: string = fileURLToPath(new URL('../../../bench/wan.js', import.meta.url));
const skip: string | false =
  skipWithoutNamespaces() || skipWithout('gcc') || (!existsSync('/dev/net/tun') && 'the kernel has no TUN devices');

describe('a voter and a non-voter join, and puts of 1 MB cause no election', { skip }, () => {
  for (const link of ['--mbit 10 --security tls', '--rtt 150'])
    it(`with ${link}`, () => {
      const args = `${link} --megabytes 10 --systems funknode --logs yes`.split(' ');
      // The raised priority makes it less likely that other tests stall the nodes, which would cause elections.
      const { status, stdout, stderr } = spawnSync('nice', ['-n', '-10', process.execPath, BENCHMARK, ...args], {
        encoding: 'utf8',
      });
      assert.equal(status, 0, stdout + stderr);
      if (link.includes('--mbit'))
        assert.match(stdout, /n5 waiting: .*receiving a snapshot from n\d: [\d.]+ of 9\.\d MiB/);
    });
});
