/** Tests event handler scripts: their event filters, their input and their limits. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { utf8 } from '../../../src/base/bytes.ts';
import { AgentEvents, Coalescer } from '../../../src/servers/events/agent-events.ts';
import type { AgentTiming } from '../../../src/model/gossip/agent-event.ts';
import { HandlerScripts } from '../../../src/servers/events/handler-scripts.ts';
import { isWanted, parseHandlerSpec } from '../../../src/model/gossip/handler-spec.ts';
import type { AgentEvent } from '../../../src/model/gossip/agent-event.ts';
import type { Member } from '../../../src/model/gossip/member.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { failTest } from '../../fake-failures.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { skipOnWindows } from '../../tools/platform-needs.ts';

function member(name: string, tags: readonly (readonly [string, string])[] = []): Member {
  return {
    name,
    address: { host: '10.0.0.9', port: 7946 },
    status: 'alive',
    tags: new Map(tags),
    tagsComplete: true,
    versions: [],
  };
}

const AS_AGENTS: AgentTiming = {
  members: { windowMs: 3_000, quietMs: 1_000 },
  users: { windowMs: 3_000, quietMs: 1_000 },
};

function userEvent(name: string, lamportTime: number, coalesce = true, payload = ''): NodeEvent {
  return { kind: 'userEvent', name, lamportTime, coalesce, payload: utf8(payload) };
}

describe('a handler spec', () => {
  it('consists of events and a script, or only a script to match all events', () => {
    const all = parseHandlerSpec('/bin/notify');
    assert.deepEqual(all, { text: '/bin/notify', filters: [{ event: '*', name: undefined }], script: '/bin/notify' });
    const some = parseHandlerSpec('member-join,user:deploy,query=A=1 run me');
    assert.ok(typeof some !== 'string');
    assert.equal(some.script, 'A=1 run me');
    assert.ok(
      isWanted(some, 'member-join', undefined) && isWanted(some, 'user', 'deploy') && isWanted(some, 'query', 'x'),
    );
    assert.ok(!isWanted(some, 'member-leave', undefined) && !isWanted(some, 'user', 'other'));
  });

  it('is rejected with the problem and the expected form', () => {
    assert.match(String(parseHandlerSpec('member-gone=x')), /"member-gone" is not an event; expected member-join/);
    assert.match(String(parseHandlerSpec('member-join:web=x')), /is not an event/);
    assert.match(String(parseHandlerSpec('user=')), /has no script/);
  });
});

describe('handler events', () => {
  it('19.2: are coalesced per burst, with departures first and no repeats', () => {
    mock.timers.enable({ apis: ['setTimeout'] });
    const told: AgentEvent[] = [];
    const events = new AgentEvents(AS_AGENTS, failTest);
    events.subscribe((event) => told.push(event));
    const brief = (): string[] =>
      told
        .splice(0)
        .map((one) => `${one.event} ${'members' in one ? one.members.map(({ name }) => name).join() : one.name}`);
    for (const name of ['a', 'b', 'c']) events.note({ kind: 'memberJoined', member: member(name) });
    events.note({ kind: 'memberFailed', member: member('b') });
    mock.timers.tick(999);
    assert.deepEqual(brief(), []);
    mock.timers.tick(1);
    assert.deepEqual(brief(), ['member-failed b', 'member-join a,c']);
    events.note({ kind: 'memberJoined', member: member('a') });
    events.note({ kind: 'memberUpdated', member: member('c') });
    mock.timers.tick(1_000);
    assert.deepEqual(brief(), ['member-update c']);
    for (let i = 0; i < 4; i++) {
      events.note({ kind: 'memberUpdated', member: member('c') });
      mock.timers.tick(900);
    }
    assert.deepEqual(brief(), ['member-update c', 'member-update c'], 'at once, and after the window');
    events.close();
    mock.timers.reset();
  });

  it('keep joins and departures that later events in the same burst would hide', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const delivered: string[] = [];
    const events = new AgentEvents(AS_AGENTS, failTest);
    events.subscribe((one) => {
      const a = 'members' in one ? one.members.find(({ name }) => name === 'a') : undefined;
      if (a !== undefined) delivered.push(`${one.event} ${a.tags.get('v')}`);
    });
    type Kind = Extract<NodeEvent, { member: Member }>['kind'];
    const burst = (...changes: (readonly [Kind, string])[]): string => {
      // The first event of a burst does not wait for the others.
      events.note({ kind: 'memberUpdated', member: member('first') });
      for (const [kind, version] of changes) events.note({ kind, member: member('a', [['v', version]]) });
      t.mock.timers.tick(1_000);
      return delivered.splice(0).join(', ');
    };
    assert.equal(burst(['memberJoined', '1'], ['memberUpdated', '2']), 'member-join 2, member-update 2');
    assert.equal(burst(['memberFailed', '2'], ['memberJoined', '2']), '');
    assert.equal(burst(['memberLeft', '2'], ['memberJoined', '3']), 'member-leave 2, member-join 3');
    assert.equal(burst(['memberLeft', '3'], ['memberReaped', '3']), 'member-leave 3, member-reap 3');
    assert.equal(burst(['memberJoined', '4']), 'member-join 4');
    assert.equal(burst(['memberLeft', '4'], ['memberJoined', '5'], ['memberLeft', '5']), 'member-leave 4');
  });

  it('19.2: keep only the latest coalescable user event of each name, and deliver other user events immediately', () => {
    mock.timers.enable({ apis: ['setTimeout'] });
    const told: AgentEvent[] = [];
    const events = new AgentEvents(AS_AGENTS, failTest);
    events.subscribe((event) => told.push(event));
    events.note(userEvent('deploy', 4));
    events.note(userEvent('deploy', 7));
    events.note(userEvent('deploy', 5));
    events.note(userEvent('deploy', 7));
    events.note(userEvent('alarm', 6, false));
    const times = (): string[] =>
      told.splice(0).map((one) => ('lamportTime' in one ? `${one.name} ${one.lamportTime}` : ''));
    assert.deepEqual(times(), ['alarm 6']);
    mock.timers.tick(1_000);
    assert.deepEqual(times(), ['deploy 7', 'deploy 7']);
    events.close();
    mock.timers.reset();
  });

  it('are delivered immediately if a coalescing period is 0', () => {
    const told: string[] = [];
    const off = { windowMs: 3_000, quietMs: 0 };
    const events = new AgentEvents({ members: off, users: { windowMs: 0, quietMs: 1_000 } }, failTest);
    const unsubscribe = events.subscribe((one) => told.push('members' in one ? one.event : one.name));
    events.note({ kind: 'memberJoined', member: member('a') });
    events.note(userEvent('deploy', 1));
    events.note({ kind: 'memberJoined', member: member('a') });
    assert.deepEqual(told, ['member-join', 'deploy', 'member-join']);
    unsubscribe();
    events.note(userEvent('deploy', 2));
    assert.equal(told.length, 3);
  });

  it('are flushed early to bound memory use', () => {
    mock.timers.enable({ apis: ['setTimeout'] });
    const told: AgentEvent[] = [];
    const events = new AgentEvents(AS_AGENTS, failTest);
    events.subscribe((event) => told.push(event));
    for (let i = 0; i < 3_000; i++) events.note(userEvent(`name-${i}`, i));
    assert.equal(told.length, 2 * 1_025, 'all of what was gathered, twice');
    for (let i = 0; i < 100; i++) events.note(userEvent('one', 9_000));
    mock.timers.tick(1_000);
    assert.equal(told.length, 3_100, 'and none is lost');
    events.close();
    mock.timers.reset();
  });

  it('are discarded if they are still pending when the coalescer is closed', () => {
    mock.timers.enable({ apis: ['setTimeout'] });
    let flushed = 0;
    const coalescer = new Coalescer({ windowMs: 10, quietMs: 5 }, () => {
      flushed += 1;
    });
    coalescer.note();
    coalescer.close();
    mock.timers.tick(100);
    assert.equal(flushed, 0);
    mock.timers.reset();
  });
});

describe('handler scripts', { skip: skipOnWindows('/bin/sh') }, () => {
  const folder = tempDir('handlers');

  const warnings: string[] = [];
  const logger: Logger = {
    log: (level, _event, fields) => {
      if (level === 'warn') warnings.push(String(fields?.['text']));
    },
    child: () => logger,
  };

  function run(spec: string, handle: FakeNodeHandle): HandlerScripts {
    const parsed = parseHandlerSpec(spec);
    assert.ok(typeof parsed !== 'string');
    const soon = { windowMs: 5, quietMs: 1 };
    const events = new AgentEvents({ members: soon, users: soon }, failTest);
    handle.subscribe((event) => events.note(event));
    return new HandlerScripts({
      handle,
      reportFailure: failTest,
      specs: [parsed],
      logger,
      events: events.subscribe,
      environment: () => process.env,
    });
  }

  /** Delivers events in one tick, and resolves with the query name that the handler saw. */
  async function nameSeen(earlier: readonly NodeEvent[], name: string): Promise<string> {
    let seen = '';
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }), {
      gossip: async ({ request }) => {
        if (request.kind === 'respond') seen = Buffer.from(request.payload).toString();
        return { kind: 'done' };
      },
    });
    const scripts = run('query=printf %s "$SERF_QUERY_NAME"', handle);
    const query = {
      kind: 'queryAsked',
      token: 3,
      lamportTime: 9,
      payload: utf8(''),
      source: 'x',
      deadline: 0,
    } as const;
    for (const event of [...earlier, { ...query, name }]) handle.emit(event);
    await until('the handler answers', () => seen !== '' || warnings.join(), 30_000);
    await scripts.close();
    return seen;
  }

  it('receive event names with NUL escaped, because environment variables cannot contain it', async () => {
    assert.equal(await nameSeen([], 'a\0b'), 'a\\0b');
  });

  it('run for an event that follows an unhandled event in the same tick', async () => {
    assert.equal(await nameSeen([{ ...userEvent('other', 1), coalesce: false } as NodeEvent], 'load'), 'load');
  });

  it('continue with the next event when a script fails to start', async () => {
    const query = {
      kind: 'queryAsked',
      token: 2,
      lamportTime: 8,
      payload: utf8(''),
      source: 'x',
      deadline: 0,
    } as const;
    assert.equal(await nameSeen([{ ...query, name: 'x'.repeat(4_000_000) }], 'load'), 'load');
    assert.match(warnings.at(-1) ?? '', /could not be run: spawn E2BIG/);
  });

  /** Resolves with the handler's response to the query. */
  async function asked(spec: string, payload = ''): Promise<string | undefined> {
    let response: string | undefined;
    const isFailure = (warning: string): boolean => warning.includes('exited with code');
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }), {
      gossip: async ({ request }) => {
        if (request.kind === 'respond') response = Buffer.from(request.payload).toString();
        return { kind: 'done' };
      },
    });
    const scripts = run(spec, handle);
    const before = warnings.length;
    const deadline = handle.now() + 1_000;
    handle.emit({
      kind: 'queryAsked',
      token: 3,
      lamportTime: 9,
      name: 'load',
      payload: utf8(payload),
      source: 'x',
      deadline,
    });
    await until('a response or a warning', () => response !== undefined || warnings.slice(before).some(isFailure));
    await scripts.close();
    return response;
  }

  it('receive the name, time and payload of a query, and respond with their output', async () => {
    assert.equal(
      await asked('query=echo "$SERF_EVENT $SERF_QUERY_NAME $SERF_QUERY_LTIME"; cat', 'since'),
      'query load 9\nsince\n',
    );
  });

  it('can open their streams by name, as under Serf', async () => {
    assert.equal(await asked('query=cat /dev/stdin > /dev/stdout; echo b > /dev/stderr; printf 007', 'a'), 'a\nb\n007');
  });

  it('send no response when they fail, and a warning is logged', async () => {
    assert.equal(await asked('query=echo sorry; exit 3'), undefined);
    assert.match(warnings.at(-1) ?? '', /exited with code 3: sorry/);
  });

  it('have long output truncated to the last 8 KiB, with a warning', async () => {
    const answer = await asked('query=head -c 20000 /dev/zero; echo end');
    assert.deepEqual([answer?.length, answer?.endsWith('end\n')], [8_192, true]);
    assert.match(warnings.at(-1) ?? '', /output limit of 8192 bytes by 11812 bytes/);
  });

  it('receive one member per line, with tabs and newlines escaped', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const file = join(folder, 'members');
    const scripts = run(`member-join=cat > ${file}.part; mv ${file}.part ${file}`, handle);
    const tags = [
      ['role', 'web'],
      ['note', 'a\tb\nc'],
    ] as const;
    handle.emit({ kind: 'memberJoined', member: member('m1', tags) });
    handle.emit({ kind: 'memberJoined', member: member('m2') });
    let text = '';
    for (let i = 0; i < 400 && text === ''; i++) {
      await new Promise((resolve) => setTimeout(resolve, 10));
      try {
        text = readFileSync(file, 'utf8');
      } catch (error) {
        assert.equal((error as NodeJS.ErrnoException).code, 'ENOENT');
      }
    }
    assert.equal(text, 'm1\t10.0.0.9\tweb\trole=web,note=a\\tb\\nc\nm2\t10.0.0.9\t\t\n');
    await scripts.close();
  });

  it('are terminated along with their child processes when the node stops', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const [started, survived] = [join(folder, 'started'), join(folder, 'survived')];
    const scripts = run(`user=(touch ${started}; sleep 0.5; touch ${survived}) & sleep 600`, handle);
    handle.emit(userEvent('x', 1, false));
    await until('the script has started', () => existsSync(started));
    await scripts.close();
    await sleep(700);
    assert.equal(existsSync(survived), false);
  });

  it('have finished when they exit, and what they started in the background lives on', async () => {
    const [go, done] = [join(folder, 'go'), join(folder, 'done')];
    const wait = `for i in $(seq 400); do [ -e ${go} ] && break; sleep 0.05; done`;
    const before = warnings.length;
    // This is more than a pipe holds, so the writer finishes only if its output is being read.
    const response = await asked(`query=(${wait}; head -c 5000000 /dev/zero && touch ${done}) & echo started`);
    assert.equal(response, 'started\n');
    assert.equal(existsSync(done), false);
    writeFileSync(go, '');
    await until('the background process has written its output', () => existsSync(done));
    assert.deepEqual(
      warnings.slice(before).filter((text) => !text.includes('was slow')),
      [],
    );
  });
});
