"""Uses aetcd with the servers in the arguments.

The input lines "before" and "after" start the steps before and after the leader is killed. For
each, it prints one line with the results or an error.
"""

import asyncio
import sys
import time
import traceback

import aetcd

WRITES = 20
TIMEOUT = 25  # seconds


def client(endpoints):
    """A client for all servers. aetcd accepts only one address, but gRPC accepts a list."""
    hosts = [e.split("://")[-1] for e in endpoints]
    host, port = hosts[-1].rsplit(":", 1)
    return aetcd.Client(host="ipv4:" + ",".join(hosts[:-1] + [host]), port=int(port), timeout=5, options={"grpc.lb_policy_name": "round_robin"})


def show(kvs):
    return " ".join("%s=%s" % (kv.key.decode(), kv.value.decode()) for kv in kvs)


async def retry(f):
    """Repeats a request while the servers may have no leader."""
    end = time.monotonic() + TIMEOUT
    while True:
        try:
            return await f()
        except Exception:
            if time.monotonic() > end:
                raise
            await asyncio.sleep(0.05)


async def wait_until(f):
    """Waits until a condition is true."""
    end = time.monotonic() + TIMEOUT
    while not f():
        if time.monotonic() > end:
            raise TimeoutError
        await asyncio.sleep(0.02)


class Run:
    def __init__(self, endpoints):
        self.a, self.b = client(endpoints), client(endpoints)
        self.watched, self.wrong, self.renewals = [], "", 0

    async def before(self):
        return "; ".join([await self.keys(), await self.transactions(), await self.leases(), await self.hold(), await self.write("before")])

    async def after(self):
        """Checks that the watch, the lease and the lock have survived."""
        written = await self.write("after")
        n = self.renewals
        await wait_until(lambda: self.renewals > n)
        info = await retry(lambda: self.a.get_lease_info(self.session.id))
        assert info.TTL > 0 and info.grantedTTL == 12, info
        assert not self.waiting.done()
        assert await retry(self.lock.release)
        assert await asyncio.wait_for(self.waiting, TIMEOUT)
        for task in self.watching, self.renewing:
            task.cancel()
        return "; ".join([written, "lease has %s" % [k.decode() for k in info.keys], await self.keys(), await self.transactions(), await self.leases()])

    async def keys(self):
        await retry(lambda: self.a.delete_prefix(b"k/"))
        for name in b"k/a", b"k/c", b"k/b":
            await retry(lambda: self.a.put(name, b"1"))
        before = (await retry(lambda: self.a.put(b"k/b", b"2", prev_kv=True))).prev_kv
        found = await retry(lambda: self.b.get_prefix(b"k/", sort_order="descend"))
        gone = await retry(lambda: self.a.delete(b"k/c", prev_kv=True))
        missing = await retry(lambda: self.b.get(b"k/c"))
        return "keys %s, before %s, deleted %s, then %s" % (show(found), show([before]), show([gone.prev_kv]), missing)

    async def transactions(self):
        await retry(lambda: self.a.put(b"t", b"x"))
        t, seen = self.a.transactions, []
        for want in b"x", b"none":
            ok, answers = await retry(lambda: self.a.transaction(
                compare=[t.value(b"t") == want, t.version(b"none") == 0], success=[t.put(b"t", b"y"), t.get(b"t")], failure=[t.get(b"t")]))
            seen.append("%s %d %s" % (ok, len(answers), show(kv for _, kv in answers[-1])))
        return "transactions %s" % seen

    async def leases(self):
        lease = await retry(lambda: self.a.lease(60))
        await retry(lambda: self.a.put(b"l/1", b"v", lease=lease))
        attached = (await retry(lambda: self.b.get_lease_info(lease.id))).keys
        renewed = (await retry(lease.refresh)).TTL
        await lease.revoke()
        refused = "nothing"
        try:
            await self.b.revoke_lease(lease.id)
        except aetcd.ClientError as e:
            refused = e
        return "lease of %d s with %d keys, revoked: %s, %d s left, again: %s" % (
            renewed, len(attached), await retry(lambda: self.b.get(b"l/1")), (await retry(lease.refresh)).TTL, refused)

    async def hold(self):
        """Opens a watch, a lease with keep-alive, a lock, and a request that waits for it."""
        self.watching = asyncio.create_task(self.watch((await retry(lambda: self.a.put(b"start", b""))).header.revision + 1))
        self.session = await retry(lambda: self.a.lease(12))
        await retry(lambda: self.a.put(b"held", b"v", lease=self.session))
        self.renewing = asyncio.create_task(self.renew())
        self.lock, other = self.a.lock(b"lock", ttl=60), self.b.lock(b"lock", ttl=60)
        assert await retry(self.lock.acquire)
        self.waiting = asyncio.create_task(retry(lambda: other.acquire(timeout=None)))
        await wait_until(lambda: self.renewals > 0)
        return "held"

    async def watch(self, revision):
        """Follows the keys, from the revision after the last one when a stream is lost."""
        while True:
            try:
                async for event in await self.b.watch_prefix(b"w/", start_revision=revision):
                    if event.kv.mod_revision < revision:
                        self.wrong = "revision %d after %d" % (event.kv.mod_revision, revision)
                    revision = event.kv.mod_revision + 1
                    self.watched.append(show([event.kv]))
            except Exception:
                traceback.print_exc()
            await asyncio.sleep(0.05)

    async def renew(self):
        while True:
            if (await retry(self.session.refresh)).TTL != 12:
                self.wrong = "the lease was lost"
            self.renewals += 1
            await asyncio.sleep(1)

    async def write(self, name):
        """Writes keys, and waits until the watch has reported all of them."""
        want = set()
        for i in range(WRITES):
            key = "w/%s%d" % (name, i)
            await retry(lambda: self.a.put(key.encode(), b"v"))
            want.add(key + "=v")
        await wait_until(lambda: want.issubset(self.watched) or self.wrong)
        assert not self.wrong, self.wrong
        return "watched %d" % len(set(self.watched))


async def main():
    run = Run(sys.argv[1:])
    while line := await asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline):
        try:
            out = await (run.before() if line.strip() == "before" else run.after())
        except Exception as e:
            traceback.print_exc()
            out = "FAIL %r" % e
        print(out.replace("\n", " "), flush=True)


asyncio.run(main())
