/**
 * Tests the macOS and Windows code paths by replacing `process.platform` and mocking system calls to behave as libuv
 * documents.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import childProcess from 'node:child_process';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, it, mock } from 'node:test';
import { listenForStop } from '../../../cmd/funknode/signals.ts';
import { chooseInterface, type Host } from '../../../src/config/host-interface.ts';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { isAccessibleToOthers } from '../../../src/io/platform/files.ts';
import { inertValue, killShell, spawnShell } from '../../../src/io/platform/shell.ts';
import { stateDirectory, userName } from '../../../src/io/platform/user.ts';
import { markBorrowed } from '../../../src/io/storage/borrowed-directory.ts';
import { lockDirectory } from '../../../src/io/storage/data-directory.ts';
import { DirectoryLock, lockHolder, runningProcess } from '../../../src/io/storage/directory-lock.ts';
import { writeDurablySync } from '../../../src/io/storage/durable-files.ts';
import { placeLog } from '../../../src/io/storage/log-directory.ts';
import { SystemDisk } from '../../../src/io/storage/system-disk.ts';
import { readCredentials } from '../../../src/io/tls/credential-file.ts';
import { bindAny } from '../../../src/io/transport/bind.ts';
import { createProbe } from '../../../src/node/ownership/application-check.ts';
import { tempDir } from '../../support/temp-dir.ts';

const root: string = tempDir('systems');
const real = { platform: process.platform, env: process.env, ...fs };
const newDirectory = (): string => tempDir('data', root);

function simulate(platform: NodeJS.Platform): void {
  Object.defineProperty(process, 'platform', { value: platform });
}

/** Replaces a function of a built-in module until the test ends, and returns the arguments of its calls. */
function replace(module: object, name: string, by: (...args: never[]) => unknown): unknown[][] {
  const calls: unknown[][] = [];
  mock.method(module as Record<string, () => unknown>, name, (...args: never[]) => {
    calls.push(args);
    return by(...args);
  });
  syncBuiltinESMExports();
  return calls;
}

function fail(code: string): never {
  throw Object.assign(new Error(code), { code });
}

/** Makes `open` with `lockFlags` take a lock that `close` releases, and fail with `conflict` while the lock is held. */
function simulateExclusiveOpen(lockFlags: number, conflict: string): void {
  const holders = new Map<number, string>();
  replace(fs, 'openSync', (path: string, flags: number | string, mode?: number) => {
    const isLocking = typeof flags === 'number' && (flags & lockFlags) === lockFlags;
    const isHeld = [...holders.values()].includes(path);
    if (isHeld && (isLocking || process.platform === 'win32')) fail(conflict);
    if (!isLocking) return real.openSync(path, flags, mode);
    const fd = real.openSync(path, flags & ~lockFlags, mode);
    holders.set(fd, path);
    return fd;
  });
  replace(fs, 'closeSync', (fd: number) => {
    holders.delete(fd);
    real.closeSync(fd);
  });
}

afterEach(() => {
  simulate(real.platform);
  process.env = real.env;
  mock.restoreAll();
  syncBuiltinESMExports();
});

describe('the data directory lock', () => {
  for (const [platform, flags, conflict] of [
    ['darwin', 0x20 | 0x4, 'EAGAIN'],
    ['win32', 0x1000_0000, 'EBUSY'],
  ] as const)
    it(`is taken while opening the file on ${platform}, and names its holder`, async () => {
      const directory = newDirectory();
      const path = `${directory}/LOCK`;
      process.env = { PATH: '' };
      simulate(platform);
      simulateExclusiveOpen(flags, conflict);
      const lock = await DirectoryLock.take(path);
      assert.ok(lock);
      assert.equal(await DirectoryLock.take(path), undefined);
      assert.equal(lockHolder(path), ` (process ${process.pid})`);
      assert.equal(await runningProcess(directory), process.pid);
      lock.release();
      assert.equal(await runningProcess(directory), undefined);
    });

  it('reports exit code 78 on Windows if the PID file or the BORROWED marker is inaccessible', async () => {
    const directory = newDirectory();
    simulate('win32');
    simulateExclusiveOpen(0x1000_0000, 'EBUSY');
    const lock = await lockDirectory(directory);
    replace(fs, 'readFileSync', () => fail('EBUSY'));
    await assert.rejects(lockDirectory(directory), { code: 'FUNK_DIRECTORY_LOCKED', exitCode: 78 });
    markBorrowed(directory);
    replace(fs, 'unlinkSync', () => fail('EPERM'));
    await assert.rejects(lockDirectory(directory), { code: 'FUNK_DIRECTORY_UNUSABLE', exitCode: 78 });
    lock.release();
  });

  it('fails if the runtime ignores the flag', async () => {
    const path = join(newDirectory(), 'LOCK');
    process.env = { PATH: '' };
    simulate('darwin');
    replace(fs, 'openSync', (file: string) => real.openSync(file, 'a+'));
    await assert.rejects(DirectoryLock.take(path), { code: 'FUNK_FLOCK_UNUSABLE', message: /cannot lock files/ });
  });

  it('fails on NFS without flock, where a socket would not exclude other machines', async () => {
    const path = join(newDirectory(), 'LOCK');
    process.env = { PATH: '' };
    simulate('linux');
    replace(fs, 'statfsSync', () => ({ type: 0x6969 }));
    await assert.rejects(DirectoryLock.take(path), { code: 'FUNK_FLOCK_UNUSABLE', message: /is on NFS/ });
  });
});

describe('file handling on Windows', () => {
  it('opens a directory for writing to sync it, and continues if that is not permitted', () => {
    const directory = newDirectory();
    simulate('win32');
    const calls = replace(fs, 'openSync', () => fail('EPERM'));
    new SystemDisk().syncDirectory(directory);
    assert.deepEqual(calls, [[directory, 'r+']]);
    simulate('linux');
    assert.throws(() => new SystemDisk().syncDirectory(directory), { errno: 'EPERM' });
  });

  it('retries a rename while another program has the target open', () => {
    const path = join(newDirectory(), 'file');
    simulate('win32');
    const calls = replace(fs, 'renameSync', (from: string, to: string) =>
      calls.length < 3 ? fail('EPERM') : real.renameSync(from, to),
    );
    writeDurablySync(path, 'new');
    assert.equal(fs.readFileSync(path, 'utf8'), 'new');
  });

  it('links --wal-dir with a junction', () => {
    simulate('win32');
    const calls = replace(fs, 'symlinkSync', () => undefined);
    placeLog(newDirectory(), newDirectory());
    assert.equal(calls[0]?.[2], 'junction');
  });

  it('does not treat mode 0666 as a leaked key', () => {
    replace(fs, 'statSync', () => ({ mode: 0o100666 }));
    simulate('win32');
    assert.equal(isAccessibleToOthers('node.pem'), false);
    simulate('darwin');
    assert.equal(isAccessibleToOthers('node.pem'), true);
  });
});

describe('process handling on Windows', () => {
  it('runs commands with cmd.exe, and kills them with their children', () => {
    simulate('win32');
    const kill = mock.fn();
    const spawned = replace(childProcess, 'spawn', () => ({ pid: 42, exitCode: null, signalCode: null, kill }));
    const executed = replace(childProcess, 'execFile', (...args: (() => void)[]) => args.at(-1)?.());
    killShell(spawnShell('check.cmd', { stdio: 'ignore', env: { A: '1' } }));
    const options = { stdio: 'ignore', env: { A: '1' }, shell: true, windowsHide: true };
    assert.equal(JSON.stringify(spawned), JSON.stringify([['check.cmd', options]]));
    assert.match(String(executed[0]?.slice(0, 2)), /taskkill\.exe,\/pid,42,\/t,\/f$/);
    assert.equal(kill.mock.callCount(), 1);
  });

  it("escapes every character in an event's name that cmd.exe could parse", () => {
    const unsafe = 'a b&|<>^"%!()=,;@\\\r\n';
    simulate('linux');
    assert.equal(inertValue(unsafe), unsafe);
    simulate('win32');
    assert.match(inertValue(unsafe), /^a\\u0020b(?:\\u00[\da-f]{2})+$/);
    assert.equal(JSON.parse(`"${inertValue(`${unsafe}🙂`)}"`), `${unsafe}🙂`);
    assert.equal(inertValue('déploy-web_1.2:eu/west'), 'déploy-web_1.2:eu/west');
  });

  for (const [event, argument] of [['SIGINT'], ['SIGBREAK'], ['SIGHUP'], ['message', 'shutdown']] as const)
    it(`stops gracefully on ${argument ?? event}`, async () => {
      simulate('win32');
      const source = new EventEmitter();
      const stop = listenForStop(source, () => 0, assert.ifError);
      source.emit('message', 'another message');
      source.emit(event, argument);
      assert.equal(await stop, argument ?? event);
    });

  it('falls back to another port if the default one is reserved', async () => {
    const wanted = { bind: { host: '127.0.0.1', port: 7946 }, isPortSet: false };
    const open = async ({ port }: { readonly port: number }): Promise<number> => (port === 0 ? 50_000 : fail('EACCES'));
    simulate('win32');
    assert.equal(await bindAny('serf-endpoint', wanted, open), 50_000);
    simulate('linux');
    await assert.rejects(bindAny('serf-endpoint', wanted, open), { code: 'FUNK_ENDPOINT_UNUSABLE' });
  });
});

describe('process handling on macOS', () => {
  it('fails a check that times out, and does not crash if the process group cannot be killed', async () => {
    simulate('darwin');
    replace(childProcess, 'spawn', () => Object.assign(new EventEmitter(), { pid: 4711 }));
    const kills = replace(process, 'kill', () => fail('EPERM'));
    assert.match(
      (await createProbe(
        'check',
        1,
        () => 0,
        () => ({}),
      )()) ?? '',
      /within 1ms/,
    );
    await new Promise(setImmediate);
    assert.deepEqual(kills, [[-4711, 'SIGKILL']]);
  });
});

describe('the default configuration', () => {
  const hostWith = (addresses: Readonly<Record<string, string>>, routed: string): Host => {
    const entry = { family: 'IPv4', internal: false, netmask: '255.255.255.0', mac: '', cidr: null } as const;
    const interfaces = Object.entries(addresses).map(([name, address]) => [name, [{ ...entry, address }]]);
    return { interfaces: Object.fromEntries(interfaces), routes: '', routedAddresses: [routed], stateHome: '' };
  };

  it('chooses the default route’s interface without /proc, unless it is a VPN', () => {
    const mac = { bridge100: '192.168.64.1', en5: '10.5.0.2', en0: '10.0.0.2', utun3: '100.64.0.2' };
    const windows = { 'vEthernet (WSL)': '172.20.0.1', Tailscale: '100.64.0.2', 'Wi-Fi': '10.0.0.2' };
    assert.deepEqual(chooseInterface(undefined, hostWith(mac, '10.0.0.2')), {
      name: 'en0',
      address: '10.0.0.2',
      chosenBy: 'default route',
    });
    assert.deepEqual(chooseInterface(undefined, hostWith(windows, '100.64.0.2')), {
      name: 'Wi-Fi',
      address: '10.0.0.2',
      chosenBy: 'first address',
    });
  });

  it('keeps data in %LOCALAPPDATA% on Windows and in ~/.local/state on macOS', () => {
    simulate('win32');
    assert.equal(stateDirectory({ LOCALAPPDATA: 'D:\\Local' }), 'D:\\Local');
    assert.equal(stateDirectory({ LOCALAPPDATA: 'D:\\Local', XDG_STATE_HOME: 'E:\\State' }), 'E:\\State');
    simulate('darwin');
    assert.equal(stateDirectory({}), join(os.homedir(), '.local', 'state'));
  });

  it('works for a UID with no passwd entry and no HOME', () => {
    process.env = {};
    replace(os, 'homedir', () => fail('ERR_SYSTEM_ERROR'));
    replace(os, 'userInfo', () => fail('ERR_SYSTEM_ERROR'));
    assert.equal(resolveNodeConfig({ zeroconf: true, inMemory: true, interface: '127.0.0.1' }).inMemory, true);
    assert.deepEqual(readCredentials().credentials, []);
    assert.match(userName(), /^uid-/);
  });
});
