"""An HTTP service. Any process accepts /users/ID, and the process that owns the user's shard serves the request.

Start one funknode program for each process, with `--wait-for-app --tag ep.users=10.0.0.1:8080`.

    sudo apt install python3-aiohttp python3-grpcio python3-protobuf protobuf-compiler
    protoc -I proto --python_out=examples funk/v1/ownership.proto funk/v1/node.proto
    python3 examples/service.py 10.0.0.1:8080 127.0.0.1:7948 [CREDENTIAL]
"""

import asyncio
import signal
import sys

import aiohttp
import grpc
from aiohttp import web
from google.protobuf.message import Message
from yarl import URL

from funk.v1 import node_pb2 as pb
from worker import Attachment, Worker, log, now_ms, shard_of

ENDPOINT = "ep.users"
# How long a request may wait for an owner, and how long the owner may take to respond.
WAIT_MS = 10_000
RESPONSE_SECONDS = 30
# Longer than a load balancer takes to remove this server, and than an idle connection stays open.
DRAIN_SECONDS = 10
KEEPALIVE_SECONDS = 5
# These headers describe one connection, so they are not forwarded.
HOP_BY_HOP = {"connection", "content-length", "expect", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"}


async def serve(request: web.Request, token: int) -> web.Response:
    """Your work goes here. Include the token in every write to a store, which must reject lower ones."""
    body = await request.read()
    return web.json_response({"user": request.match_info["id"], "token": token, "bytes": len(body)})


class Service:
    def __init__(self, worker: Worker, session: aiohttp.ClientSession) -> None:
        self.worker = worker
        self.session = session
        self.is_draining = False

    async def handle(self, request: web.Request) -> web.Response:
        response = await self.route(request, request.match_info["id"])
        if self.is_draining:
            response.force_close()
        return response

    async def route(self, request: web.Request, key: str) -> web.Response:
        # Read the body first (at most 1 MiB), so that a slow client cannot delay a release.
        body = await request.read()
        deadline, backoff = now_ms() + WAIT_MS, 0.01
        while now_ms() < deadline:
            if (response := await serve_if_owned(self.worker.attachment, request, key)) is not None:
                return response
            # Only the first process forwards a request, so outdated shard maps cannot cause a loop.
            if request.headers.get("funknode-redirect") == "1":
                return refusal(421, "moved")
            if (response := await self.forward(request, key, body)) is not None:
                return response
            await asyncio.sleep(backoff)
            backoff = min(2 * backoff, 0.5)
        return refusal(503, "no-owner")

    async def forward(self, request: web.Request, key: str, body: bytes) -> web.Response | None:
        """Returns None if no application has seen the request, so that it is safe to retry."""
        owner, address = await self.locate(key)
        if address is None:
            return None
        url = URL(f"http://{address}{request.rel_url.raw_path_qs}", encoded=True)
        headers = [*end_to_end(request), ("funknode-redirect", "1")]
        try:
            async with self.session.request(
                request.method, url, headers=headers, data=body or None, allow_redirects=False
            ) as reply:
                if reply.headers.get("funknode-reason") in ("moved", "stopping"):
                    return None
                response = web.Response(status=reply.status, headers=end_to_end(reply), body=await reply.read())
                response.headers["funknode-owner"] = owner
                return response
        except aiohttp.ClientConnectorError:
            return None
        except (aiohttp.ClientError, asyncio.TimeoutError):
            return refusal(502, "broken")

    async def locate(self, key: str) -> tuple[str | None, str | None]:
        """Returns the ID and address of the key's owner, as far as the local node knows them."""
        try:
            located = await self.call("LocateKey", pb.LocateKeyRequest(text=key), pb.LocateKeyResponse)
            query = pb.ListEndpointsRequest(filter=ENDPOINT)
            listed = await self.call("ListEndpoints", query, pb.ListEndpointsResponse)
        except (grpc.aio.AioRpcError, grpc.aio.UsageError) as error:
            log(f"cannot locate a key: {error.details() if isinstance(error, grpc.aio.AioRpcError) else error}")
            return None, None
        addresses = {each.node_id: each.address for each in listed.endpoints if each.name == ENDPOINT}
        return located.owner, addresses.get(located.owner)

    def call(self, method: str, request: Message, response_type: type[Message]) -> grpc.aio.UnaryUnaryCall:
        stub = self.worker.channel.unary_unary(f"/funk.v1.Node/{method}", None, response_type.FromString)
        return stub(request.SerializeToString(), timeout=1)


async def serve_if_owned(attachment: Attachment, request: web.Request, key: str) -> web.Response | None:
    """Serves the request as a job, which a release waits for and the end of the lease cancels."""
    if not attachment.tokens:
        return None
    shard = (attachment.shard_count, shard_of(key, attachment.shard_count, attachment.shard_hash))
    job = attachment.start_job(object(), shard, lambda token: serve(request, token))
    await asyncio.wait([job])
    return refusal(502, "broken") if job.cancelled() else job.result()


def end_to_end(message: web.Request | aiohttp.ClientResponse) -> list[tuple[str, str]]:
    # aiohttp has already decompressed the body.
    dropped = HOP_BY_HOP | {"content-encoding", "funknode-redirect"}
    return [(name, value) for name, value in message.headers.items() if name.lower() not in dropped]


def refusal(status: int, reason: str) -> web.Response:
    return web.Response(status=status, text=f"{reason}\n", headers={"funknode-reason": reason})


async def main(listen: str = "127.0.0.1:8080", node: str = "127.0.0.1:7948", credential: str | None = None) -> None:
    drain_seconds: asyncio.Queue[int] = asyncio.Queue()
    for name, seconds in ((signal.SIGINT, 0), (signal.SIGTERM, DRAIN_SECONDS)):
        asyncio.get_running_loop().add_signal_handler(name, drain_seconds.put_nowait, seconds)
    worker = Worker(node, credential, tenants=[])
    async with aiohttp.ClientSession(
        # A request on a reused connection could fail because the owner has just closed it.
        connector=aiohttp.TCPConnector(force_close=True),
        cookie_jar=aiohttp.DummyCookieJar(),
        timeout=aiohttp.ClientTimeout(total=RESPONSE_SECONDS),
    ) as session:
        service = Service(worker, session)

        async def stop() -> None:
            # Keep serving while the clients move to other servers, and then hand over the shards.
            seconds = await drain_seconds.get()
            service.is_draining = True
            await asyncio.sleep(seconds)
            worker.stop()

        app = web.Application()
        app.router.add_route("*", "/users/{id}", service.handle)
        runner = web.AppRunner(app, keepalive_timeout=KEEPALIVE_SECONDS)
        await runner.setup()
        host, _, port = listen.rpartition(":")
        await asyncio.gather(worker.run(), web.TCPSite(runner, host.strip("[]"), int(port)).start(), stop())
        # The other processes forward requests to this one until their nodes have the new shard map.
        await asyncio.sleep(1)
        await runner.cleanup()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
