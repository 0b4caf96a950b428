/**
 * Follows servers.md and backup-restore.md on three servers with systemd. The guides' commands and the unit are used
 * unchanged, and the settings are reduced from five servers to three.
 */
import assert from 'node:assert/strict';
import { after, describe } from 'node:test';
import { until } from '../../support/until.ts';
import { guideBlock, guideCode, scenario } from '../scenario.ts';
import { SystemdServer } from '../systemd-server.ts';

type Kind = 'plain' | 'secured';
type Servers = readonly [SystemdServer, SystemdServer, SystemdServer];

const SERVERS = 'servers.md';
const BACKUPS = 'backup-restore.md';
const SETTINGS = '/etc/funknode.yaml';
const SECRET = '/etc/funknode.secret';
const START = 'sudo systemctl enable --now funknode';
const WAIT_MS = 180_000;

function settings(text: string): string {
  return guideBlock(SERVERS, text).replace(', 10.0.0.4:7946, 10.0.0.5:7946', '').replace(/: 5\b/gu, ': 3');
}

async function onEach(servers: readonly SystemdServer[], script: string): Promise<string[]> {
  return await Promise.all(servers.map((server) => server.run(script)));
}

async function untilPrinted(server: SystemdServer, script: string, expected: RegExp): Promise<void> {
  const check = async (): Promise<boolean | string> => {
    const { out, output } = await server.attempt(script);
    return expected.test(out) || output;
  };
  await until(`${server.name}: ${script} prints ${expected}`, check, WAIT_MS);
}

async function property(server: SystemdServer, name: string): Promise<string> {
  return (await server.run(`systemctl show funknode --value --property ${name}`)).trim();
}

/** Waits until each server reports three voters. */
async function untilHealthy(servers: readonly SystemdServer[], kind: Kind): Promise<void> {
  const check = `${kind === 'secured' ? 'sudo ' : ''}${guideBlock(SERVERS, 'funkctl status | grep')}`;
  for (const server of servers) await untilPrinted(server, check, /State: +Operational.*Voters: +3: 1 can fail/su);
}

async function start(servers: Servers): Promise<void> {
  for (const server of servers) await server.write(SETTINGS, `${settings('bootstrap-expect: 5')}\n`);
  // One at a time, because `systemctl start` must not wait for the other nodes.
  for (const server of servers) await server.run(START);
}

async function startPlain(servers: Servers): Promise<void> {
  const directory = '/etc/systemd/system/funknode.service.d';
  await onEach(servers, `sudo mkdir -p ${directory}`);
  for (const server of servers)
    await server.write(`${directory}/override.conf`, `[Service]\n${guideCode(SERVERS, 'UnsetEnvironment')}\n`);
  await start(servers);
}

async function startSecured(servers: Servers): Promise<void> {
  const [first, ...others] = servers;
  await first.run(guideBlock(SERVERS, 'openssl rand'));
  for (const server of others) await first.copyTo(server, SECRET);
  await onEach(servers, guideCode(SERVERS, 'chown funknode'));
  assert.deepEqual(await onEach(servers, `stat -c %a ${SECRET}`), ['600\n', '600\n', '600\n']);
  await start(servers);
  for (const server of servers) await untilPrinted(server, guideBlock(SERVERS, 'funkctl login'), /root/u);
}

async function install(servers: Servers, kind: Kind): Promise<void> {
  await onEach(servers, guideBlock(SERVERS, 'npm install -g'));
  await onEach(servers, guideBlock(SERVERS, 'funknode.service'));
  await (kind === 'plain' ? startPlain(servers) : startSecured(servers));
  await untilHealthy(servers, kind);
}

/** Runs the daily jobs with cron's environment, and returns the newest backup. */
async function backUp(server: SystemdServer): Promise<string> {
  await server.write('/etc/cron.daily/funknode-backup', guideBlock(BACKUPS, '#!/bin/sh'), '755');
  const environment = 'env -i HOME=/root LOGNAME=root SHELL=/bin/sh "$(grep ^PATH= /etc/crontab)"';
  await server.run(`cd / && sudo ${environment} run-parts --exit-on-error --regex funknode /etc/cron.daily`);
  return (await server.run(`sudo sh -c 'ls /var/backups/funknode/*.backup' | tail -1`)).trim();
}

for (const kind of ['plain', 'secured'] as const)
  describe(`${kind} servers`, () => {
    const funkctl = kind === 'secured' ? 'sudo funkctl' : 'funkctl';
    let created: readonly SystemdServer[] = [];
    let installed: Promise<Servers> | undefined;
    const cluster = (): Promise<Servers> => {
      installed ??= SystemdServer.create(kind, 3).then(async (servers) => {
        created = servers;
        await install(servers as unknown as Servers, kind);
        return servers as unknown as Servers;
      });
      return installed;
    };
    after(() => Promise.all(created.map((server) => server.destroy())));

    scenario(`${kind}: install and start`, async () => {
      for (const server of await cluster()) {
        await untilPrinted(server, 'systemctl status funknode', /active \(running\).*Status: "Operational/su);
        assert.match(await server.run(`${funkctl} status`), new RegExp(server.name, 'u'));
        assert.equal(await server.run('ps -o user= -p $(systemctl show funknode --value -p MainPID)'), 'funknode\n');
      }
    });

    scenario(`${kind}: reload, and priorities in the journal`, async () => {
      const [server] = await cluster();
      const pid = await property(server, 'MainPID');
      const original = await server.run(`cat ${SETTINGS}`);
      const reload = `sudo ${guideCode(SERVERS, 'systemctl reload')}`;
      await server.write(SETTINGS, `${original}tag: [zone=reloaded]`);
      await server.run(reload);
      await untilPrinted(server, `${funkctl} --json members`, /reloaded/u);
      await server.write(SETTINGS, `${original}shard-weight: heavy`);
      await server.run(reload);
      const warnings = `${guideCode(SERVERS, 'journalctl -u')} -p warning`;
      await untilPrinted(server, warnings, /funknode\[\d+\]: [^<].*shard-weight/u);
      assert.doesNotMatch(await server.run(warnings), /"level":"info"/u);
      await server.write(SETTINGS, original);
      assert.equal(await property(server, 'MainPID'), pid);
    });

    scenario(`${kind}: invalid settings stop the service, and other exits restart it`, async () => {
      const servers = await cluster();
      const server = servers[2];
      const pid = await property(server, 'MainPID');
      await server.run(`sudo kill -TERM ${pid}`);
      await untilPrinted(server, 'systemctl show funknode -p NRestarts -p ActiveState', /NRestarts=1.*=active/su);
      const original = await server.run(`cat ${SETTINGS}`);
      await server.write(SETTINGS, `${original}voters: 2`);
      assert.notEqual((await server.attempt('sudo systemctl restart funknode')).code, 0);
      assert.equal(await property(server, 'ActiveState'), 'failed');
      await untilPrinted(server, 'journalctl -u funknode -p err', /funknode\[\d+\]: funknode: .*voters/u);
      await server.write(SETTINGS, original);
      await server.run('sudo systemctl start funknode');
      await untilHealthy(servers, kind);
    });

    scenario(`${kind}: the watchdog restarts a frozen node, and only that one`, async () => {
      const servers = await cluster();
      const [first, frozen, third] = servers;
      const pids = (): Promise<string[]> => Promise.all([first, third].map((server) => property(server, 'MainPID')));
      const before = await pids();
      await frozen.run(`sudo kill -STOP ${await property(frozen, 'MainPID')}`);
      await untilPrinted(first, `${funkctl} kv put during the-freeze && echo written`, /written/u);
      await untilPrinted(frozen, 'journalctl -u funknode', /Watchdog timeout.*Started funknode/su);
      await untilHealthy(servers, kind);
      assert.deepEqual(await pids(), before);
    });

    scenario(`${kind}: a nightly backup on each server`, async () => {
      for (const server of await cluster()) {
        const file = await backUp(server);
        assert.match(await server.run(`sudo funknode backup verify ${file}`), /shop/u);
        assert.equal(await server.run(`sudo stat -c %a ${file}`), '600\n');
      }
    });

    scenario(`${kind}: a reboot of all servers`, async () => {
      const servers = await cluster();
      await servers[0].run(`${funkctl} kv put before the-reboot`);
      await Promise.all(servers.map((server) => server.reboot()));
      await untilHealthy(servers, kind);
      for (const value of await onEach(servers, `${funkctl} kv get before`)) assert.match(value, /the-reboot/u);
      for (const log of await onEach(servers, 'journalctl -u funknode --boot -1 --lines 3'))
        assert.match(log, /Deactivated successfully/u);
    });

    /** Takes a backup on the second server, changes the store, and stops all nodes. The first server gets the file. */
    const stopWithBackup = async (servers: Servers): Promise<void> => {
      const [first, second] = servers;
      await second.run(`${funkctl} kv put restored in-the-backup`);
      await second.copyTo(first, await backUp(second), '~/FILE.backup');
      await second.run(`${funkctl} kv put restored after-the-backup`);
      await onEach(servers, 'sudo systemctl stop funknode');
    };
    const assertRestored = async (servers: Servers): Promise<void> => {
      await untilHealthy(servers, kind);
      for (const value of await onEach(servers, `${funkctl} kv get restored`)) assert.match(value, /in-the-backup/u);
    };

    scenario(`${kind}: a restore`, async () => {
      const servers = await cluster();
      const [first, ...others] = servers;
      await stopWithBackup(servers);
      const rejoin = guideCode(BACKUPS, 'recover rejoin /var');
      await first.run(`${rejoin}\n${guideBlock(BACKUPS, 'restore cluster.backup')}`);
      await onEach(others, `${rejoin}\nsudo systemctl start funknode`);
      await assertRestored(servers);
    });

    if (kind === 'secured')
      scenario('secured: a restore after all disks were lost', async () => {
        const servers = await cluster();
        const [first, ...others] = servers;
        await stopWithBackup(servers);
        await onEach(servers, 'sudo rm -r /var/lib/funknode');
        await first.run(guideBlock(BACKUPS, 'restore cluster.backup'));
        await onEach(others, 'sudo systemctl start funknode');
        await assertRestored(servers);
      });
  });
