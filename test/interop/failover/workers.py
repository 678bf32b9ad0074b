"""The driver for kazoo; failover_test.go describes it."""

import sys
import threading
import time

from kazoo.client import KazooClient, KazooState

problems = []
held = threading.Lock()


class Worker:
    def __init__(self, addr):
        self.addr, self.closing, self.counts = addr, False, [0, 0]
        self.zk = KazooClient(hosts=addr, timeout=30)
        self.zk.add_listener(self.on_state)
        self.zk.start(timeout=30)
        self.threads = [
            threading.Thread(target=self.repeat, args=(i, step), daemon=True)
            for i, step in enumerate([self.increment, self.take_turn])
        ]
        for thread in self.threads:
            thread.start()

    def on_state(self, state):
        if state != KazooState.CONNECTED:
            problems.append(f"{self.addr} {state}")

    def repeat(self, i, step):
        try:
            while not self.closing:
                step()
                self.counts[i] += 1
                time.sleep(0.001)
        except Exception as e:
            problems.append(f"{self.addr} {e!r}")

    def increment(self):
        self.zk.set("/kazoo-counter", b"")

    def take_turn(self):
        with self.zk.Lock("/kazoo-lock"):
            if not held.acquire(blocking=False):
                raise AssertionError("two hold the lock")
            time.sleep(0.01)
            held.release()

    def close(self):
        self.closing = True
        for thread in self.threads:
            thread.join()
        self.zk.remove_listener(self.on_state)
        self.zk.stop()
        self.zk.close()


workers = {}
for line in sys.stdin:
    command, addr = line.split()
    if command == "open":
        workers[addr] = Worker(addr)
    if command == "close":
        workers[addr].close()
    print("; ".join(problems) or "%d %d" % tuple(workers[addr].counts), flush=True)
