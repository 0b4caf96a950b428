"""Runs scenarios with Python's etcd clients, and prints one line per observation.

Usage: python-clients.py etcd3|etcd3gw|tooz-grpc|tooz-http HOST:PORT
"""
import sys
import time

scenario = sys.argv[1]
host, port = sys.argv[2].split(':')


def report(name, *values):
    print(f'{name}:', *values)


def wait_until(condition):
    while not condition():
        time.sleep(0.1)


def raised(call):
    try:
        call()
    except Exception as error:
        return type(error).__name__
    return 'nothing'


def run_etcd3():
    import etcd3

    client = etcd3.client(host, port, timeout=30)
    start = client.put('app/a', b'\x00\xff').header.revision
    client.put('app/b', 'b')
    value, meta = client.get('app/a')
    report('get', value, meta.version, meta.mod_revision - start)
    report('descending', [meta.key for _, meta in client.get_prefix('app/', sort_order='descend')])
    report('replace', client.replace('app/b', 'other', 'c'), client.replace('app/b', 'b', 'c'))
    report('put if absent', client.put_if_not_exists('app/b', 'd'), client.put_if_not_exists('app/c', 'd'))
    ops = client.transactions
    succeeded, responses = client.transaction(
        compare=[ops.version('app/b') > 1, ops.value('app/c') == 'd'],
        success=[ops.delete('app/c'), ops.get('app/b')],
        failure=[],
    )
    report('transaction', succeeded, responses[1][0][0])

    events, cancel = client.watch_prefix('app/', start_revision=start)
    report('events', [(type(event).__name__, event.key) for event in (next(events) for _ in range(5))])
    cancel()

    lease = client.lease(60)
    client.put('leased', 'x', lease=lease)
    report('lease', lease.granted_ttl, list(lease.keys), lease.refresh()[0].TTL)
    lease.revoke()
    report('after revoking', client.get('leased'), lease.remaining_ttl)

    lock = client.lock('job', ttl=60)
    report('lock', lock.acquire(), lock.is_acquired(), client.lock('job').is_acquired(), lock.release())

    members = list(client.members)
    report('members', len(members), client.status().leader.id in [member.id for member in members])
    report('alarms', list(client.list_alarms()))
    client.compact(start + 2)
    report('compacted watch', raised(lambda: next(client.watch('app/a', start_revision=start)[0])))


def run_etcd3gw():
    from etcd3gw.client import Etcd3Client

    for prefix in ['v3', 'v3beta']:
        client = Etcd3Client(host, port, api_path=f'/{prefix}/')
        a, b = f'{prefix}/a', f'{prefix}/b'
        report('create', client.create(a, '1'), client.create(a, '2'), client.put(b, '3'))
        report('replace', client.replace(a, '2', '4'), client.replace(a, '1', '5'), client.get(a))
        report('descending', [value for value, _ in client.get_prefix(f'{prefix}/', sort_order='descend')])

        # The client sends the 64-bit lease ID back as a JSON number.
        lease = client.lease(60)
        client.put(b, 'leased', lease=lease)
        report('lease', lease.id > 2**53, 0 < lease.ttl() <= 60, lease.refresh(), len(lease.keys()))
        revision = client.get(b, metadata=True)[0][1]['mod_revision']
        report('revoke', lease.revoke(), client.get(b))

        events, cancel = client.watch(b, start_revision=int(revision))
        report('events', [next(events).get('type', 'PUT') for _ in range(2)])
        cancel()

        lock, rival = client.lock(prefix, ttl=60), client.lock(prefix, ttl=60)
        report('lock', lock.acquire(), rival.acquire(), lock.refresh(), lock.release(), rival.acquire())
        report('delete', client.delete_prefix(f'{prefix}/'), client.delete(a))
        report('members', len(client.members()), 'version' in client.status())


def run_tooz(url):
    import etcd3gw
    from tooz import coordination

    # Debian's tooz passes `api_path`, which the class in Debian's etcd3gw accepts but its factory function does not.
    etcd3gw.client = etcd3gw.Etcd3Client

    def start(name, timeout=30):
        coordinator = coordination.get_coordinator(f'{url}timeout={timeout}&membership_timeout={timeout}', name)
        coordinator.start(start_heart=True)
        return coordinator

    first, second = start(b'first'), start(b'second')
    group = scenario.encode()
    lock, rival = first.get_lock(group), second.get_lock(group)
    report('lock', lock.acquire(), rival.acquire(blocking=False), lock.heartbeat(), lock.release())
    report('released lock', rival.acquire(blocking=10), rival.release())

    first.create_group(group).get()
    report('duplicate group', raised(lambda: second.create_group(group).get()))
    first.join_group(group, {'zone': 'a'}).get()
    second.join_group(group).get()
    report('members', sorted(second.get_members(group).get()))
    report('capabilities', second.get_member_capabilities(group, b'first').get())
    report('delete a group with members', raised(lambda: first.delete_group(group).get()))
    second.leave_group(group).get()

    silent = start(b'silent', timeout=5)
    silent.join_group(group).get()
    report('joined', sorted(first.get_members(group).get()))
    silent.heart.stop()
    wait_until(lambda: b'silent' not in first.get_members(group).get())
    report('after a member expired', sorted(first.get_members(group).get()))


{
    'etcd3': run_etcd3,
    'etcd3gw': run_etcd3gw,
    'tooz-grpc': lambda: run_tooz(f'etcd3://{host}:{port}?'),
    'tooz-http': lambda: run_tooz(f'etcd3+http://{host}:{port}?api_version=v3&'),
}[scenario]()
