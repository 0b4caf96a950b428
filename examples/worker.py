"""Runs jobs for the tenants whose shards this worker owns. No two workers run jobs of one shard at the same time.

Start one funknode program for each worker. docs/guides/other-languages.md explains the protocol.

    sudo apt install python3-grpcio python3-protobuf protobuf-compiler
    protoc -I proto --python_out=examples funk/v1/ownership.proto
    python3 examples/worker.py 127.0.0.1:7948 [CREDENTIAL]
"""

import asyncio
import json
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Hashable
from functools import partial
from pathlib import Path

import grpc

from funk.v1 import ownership_pb2 as pb

TENANTS = [f"tenant-{number}" for number in range(12)]
JOB_SECONDS = 1
# Jobs are canceled this long before the lease expires, so that they have stopped when it does.
STOP_MS = 150
# A stream is replaced if the node has sent nothing for this long.
SILENCE_SECONDS = 30
RETRY_SECONDS_MAX = 1


async def run_job(tenant, token):
    """Your work goes here. Include the token in every write to a store, which must reject lower ones."""
    await asyncio.sleep(JOB_SECONDS)


def shard_of(key, shard_count, shard_hash):
    """Returns the shard for a text key."""
    if shard_hash == "murmur3":
        return murmur3(key.encode()) * shard_count >> 32
    if shard_hash == "crc64":
        return crc64(key.encode()) % shard_count
    raise ValueError(f"this worker does not implement the cluster's shard hash, {shard_hash}")


def murmur3(data):
    """MurmurHash3 (x86, 32 bits, seed 0). With the mmh3 package, this is `mmh3.hash(data, signed=False)`."""
    mask = 0xFFFF_FFFF
    state = 0
    for start in range(0, len(data), 4):
        word = int.from_bytes(data[start : start + 4], "little") * 0xCC9E_2D51 & mask
        state ^= (word << 15 | word >> 17) * 0x1B87_3593 & mask
        if start + 4 <= len(data):
            state = ((state << 13 | state >> 19) * 5 + 0xE654_6B64) & mask
    state ^= len(data)
    state = (state ^ state >> 16) * 0x85EB_CA6B & mask
    state = (state ^ state >> 13) * 0xC2B2_AE35 & mask
    return state ^ state >> 16


def crc64(data):
    """CRC-64/ISO, as in Go's hash/crc64."""
    crc = 0xFFFF_FFFF_FFFF_FFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0xD800_0000_0000_0000 if crc & 1 else 0)
    return crc ^ 0xFFFF_FFFF_FFFF_FFFF


def now_ms():
    """Unlike the monotonic clock, Linux's boot clock also counts the time for which the machine was suspended."""
    return 1000 * time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def log(text):
    print(f"{time.time():.3f} {text}", flush=True)


class Attachment:
    """One stream to the node. Its shards, lease and jobs all end with it."""

    def __init__(self, channel, tenants):
        self.tenants = tenants
        self.requests = asyncio.Queue()
        own = channel.stream_stream(
            "/funk.v1.Ownership/Own", pb.OwnRequest.SerializeToString, pb.OwnResponse.FromString
        )
        self.stream = own(self.outgoing())
        self.shard_count = 0
        self.shard_hash = ""
        # A shard is identified by (shard_count, number), because a resize changes what the numbers mean.
        self.tokens = {}  # The fencing token of each shard on which jobs may start.
        self.releasing = {}  # The same for the shards that are being released.
        self.jobs = {}  # The shard and task of each running job, by its name.
        self.canceled = set()
        self.lease_until = 0
        self.expiry = None
        self.waiting_for = ""

    async def outgoing(self):
        while True:
            yield await self.requests.get()

    def send(self, **message):
        self.requests.put_nowait(pb.OwnRequest(**message))

    def renew(self):
        # The lease counts from here, so a delay anywhere can only shorten it.
        self.send(renew=pb.OwnRenew(sent_at_ms=now_ms()))

    async def run(self):
        self.renew()
        try:
            while response := await asyncio.wait_for(self.stream.read(), SILENCE_SECONDS):
                self.handle(response)
                # This also resumes the work when a lease follows one that has expired.
                self.start_jobs()
        finally:
            self.stream.cancel()
            self.tokens.clear()
            self.cancel_jobs()
            await asyncio.gather(*self.canceled, return_exceptions=True)

    def handle(self, response):
        # The timer may be late, and a new lease must not hide that the previous one has expired.
        if not self.has_lease():
            self.cancel_jobs()
        kind = response.WhichOneof("kind")
        if kind == "lease":
            self.on_lease(response.lease)
        elif kind == "layout":
            self.shard_count = response.layout.shard_count
            self.shard_hash = response.layout.shard_hash
        elif kind == "acquire":
            self.tokens.update(shards_in(response.acquire))
        elif kind == "release":
            for shard in shards_in(response.release):
                self.releasing[shard] = self.tokens.pop(shard)
            self.acknowledge_releases()
        elif kind == "lose":
            lost = shards_in(response.lose)
            for shard in lost:
                self.tokens.pop(shard, None)
                self.releasing.pop(shard, None)
            self.cancel_jobs(lost)

    def on_lease(self, lease):
        loop = asyncio.get_running_loop()
        loop.call_later(lease.renew_after_ms / 1000, self.renew)
        self.lease_until = max(self.lease_until, lease.sent_at_ms + lease.duration_ms - STOP_MS)
        if self.expiry:
            self.expiry.cancel()
        self.expiry = loop.call_later((self.lease_until - now_ms()) / 1000, self.cancel_jobs)
        if lease.waiting_for and lease.waiting_for != self.waiting_for:
            log(f"waiting: {lease.waiting_for}")
        self.waiting_for = lease.waiting_for

    def has_lease(self):
        return now_ms() < self.lease_until

    def start_jobs(self):
        if not self.tokens or not self.has_lease():
            return
        for tenant in self.tenants:
            shard = (self.shard_count, shard_of(tenant, self.shard_count, self.shard_hash))
            if shard in self.tokens and tenant not in self.jobs:
                self.start_job(tenant, shard, partial(run_logged_job, tenant, shard[1]))

    def start_job(self, name: Hashable, shard: tuple[int, int], work: Callable[[int], Awaitable]) -> asyncio.Task:
        """Runs `work` with the fencing token. The task's result is None if the shard may not be served here."""

        async def job() -> object:
            # Check right before the work starts, because the process may have been paused since the task was created.
            return await work(self.tokens[shard]) if shard in self.tokens and self.has_lease() else None

        task = asyncio.create_task(job())
        task.add_done_callback(lambda _: self.on_job_ended(name))
        self.jobs[name] = (shard, task)
        return task

    def on_job_ended(self, name):
        _, task = self.jobs.pop(name)
        self.canceled.discard(task)
        self.acknowledge_releases()

    def cancel_jobs(self, shards=None):
        """Cancels each job only once, because a second cancellation would interrupt its cleanup."""
        for shard, task in self.jobs.values():
            if (shards is None or shard in shards) and task not in self.canceled:
                self.canceled.add(task)
                task.cancel()

    def acknowledge_releases(self):
        """Gives back the shards on which no job is running any longer."""
        busy = {shard for shard, _ in self.jobs.values()}
        groups = {}
        for shard_count, number in set(self.releasing) - busy:
            token = self.releasing.pop((shard_count, number))
            group = groups.setdefault((shard_count, token), pb.ShardGroup(shard_count=shard_count, epoch=token))
            group.shards.append(number)
        if groups:
            self.send(released=pb.OwnReleased(groups=groups.values()))


async def run_logged_job(tenant: str, shard: int, token: int) -> None:
    name = f"{tenant} shard={shard} token={token}"
    log(f"started {name}")
    try:
        await run_job(tenant, token)
        log(f"finished {name}")
    except asyncio.CancelledError:
        log(f"canceled {name}")
        raise


def shards_in(message):
    return {(group.shard_count, number): group.epoch for group in message.groups for number in group.shards}


def open_channel(address, credential):
    """In a secured cluster, `credential` is the file from `funkctl login`, or a directory from `funkctl certificate`."""
    if credential is None:
        return grpc.aio.insecure_channel(address)
    path = Path(credential)
    if path.is_dir():
        pems = [(path / name).read_bytes() for name in ("ca.crt", "tls.key", "tls.crt")]
    else:
        login = json.loads(path.read_bytes())
        pems = [pem.encode() for pem in ("".join(login["authorities"]), login["key"], login["certificate"])]
    return grpc.aio.secure_channel(address, grpc.ssl_channel_credentials(*pems))


class Worker:
    """Stays attached to a node until it is stopped."""

    def __init__(self, address: str, credential: str | None, tenants: list[str]) -> None:
        self.address = address
        self.credential = credential
        self.tenants = tenants
        self.channel: grpc.aio.Channel | None = None
        self.attachment: Attachment | None = None
        self.is_stopping = False

    def stop(self) -> None:
        self.is_stopping = True
        if self.attachment:
            self.attachment.send(leave=pb.OwnLeave())

    async def run(self) -> None:
        retry_seconds = 0.1
        while not self.is_stopping:
            # A new channel connects at once, and presents the credential as it is now.
            self.channel = open_channel(self.address, self.credential)
            self.attachment = Attachment(self.channel, self.tenants)
            try:
                await self.attachment.run()
            except grpc.aio.AioRpcError as error:
                log(f"detached: {error.code().name}: {error.details()}")
            except asyncio.TimeoutError:
                log("detached: the node does not respond")
            retry_seconds = 0.1 if self.attachment.lease_until else min(2 * retry_seconds, RETRY_SECONDS_MAX)
            await asyncio.sleep(retry_seconds)
            # After a stop, the channel stays open for requests that still have to be forwarded.
            if not self.is_stopping:
                await self.channel.close(grace=1)


async def main(address="127.0.0.1:7948", credential=None):
    worker = Worker(address, credential, TENANTS)
    for name in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(name, worker.stop)
    await worker.run()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
