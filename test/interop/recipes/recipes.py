"""Uses kazoo's recipes at the server of the first argument. Each input line is a command.

hold KIND ID PATH   acquires in its own thread, then prints "held ID"
drop ID             releases, then prints "dropped ID"
try KIND PATH       tries to acquire without waiting, releases, and prints "yes" or "no"
"""

import logging
import sys
import threading

from kazoo.client import KazooClient
from kazoo.recipe.queue import LockingQueue

logging.basicConfig(stream=sys.stderr, level=logging.WARNING)
zk = KazooClient(hosts=sys.argv[1], timeout=6)
zk.start()
printing = threading.Lock()
held = {}


def output(*words):
    with printing:
        print(*words, flush=True)


def make(kind, path):
    return {
        "lock": lambda: zk.Lock(path, "kazoo"),
        "read": lambda: zk.ReadLock(path, "kazoo"),
        "write": lambda: zk.WriteLock(path, "kazoo"),
        "semaphore": lambda: zk.Semaphore(path, "kazoo", max_leases=2),
    }[kind]()


def hold(kind, name, path):
    done = threading.Event()
    held[name] = done

    def work():
        if kind == "election":
            def lead():
                output("held", name)
                done.wait()
            zk.Election(path, "kazoo").run(lead)
        elif kind == "barrier":
            zk.Barrier(path).wait()
            output("held", name)
        elif kind == "double":
            barrier = zk.DoubleBarrier(path, 2)
            barrier.enter()
            output("held", name)
            done.wait()
            barrier.leave()
        else:
            lock = make(kind, path)
            lock.acquire()
            output("held", name)
            done.wait()
            lock.release()
        output("dropped", name)

    threading.Thread(target=work, daemon=True).start()


def attempt(kind, path):
    lock = make(kind, path)
    got = lock.acquire(blocking=False)
    if got:
        lock.release()
    return "yes" if got else "no"


def execute(words):
    command, rest = words[0], words[1:]
    if command == "hold":
        hold(*rest)
    elif command == "drop":
        held[rest[0]].set()
    elif command == "try":
        output(attempt(*rest))
    elif command == "contenders":
        output(*zk.Lock(rest[0]).contenders())
    elif command == "put":
        LockingQueue(zk, rest[0]).put(rest[1].encode(), int(rest[2]))
        output("put")
    elif command == "simple-put":
        zk.Queue(rest[0] + "/entries").put(rest[1].encode(), int(rest[2]))
        output("put")
    elif command == "take":
        queue = LockingQueue(zk, rest[0])
        value = queue.get(timeout=20)
        output(value.decode(), queue.consume())
    elif command == "taken":
        output(LockingQueue(zk, rest[0]).get(timeout=0.5))
    elif command == "count":
        counter = zk.Counter(rest[0])
        counter += int(rest[1])
        output(counter.value)
    elif command == "set-barrier":
        zk.Barrier(rest[0]).create()
        output("set")
    elif command == "remove-barrier":
        zk.Barrier(rest[0]).remove()
        output("removed")


for line in sys.stdin:
    execute(line.split())
zk.stop()
