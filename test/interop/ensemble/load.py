"""Loads an ensemble with kazoo and prints what was acknowledged.

The arguments are the addresses and the session timeout in ms. It prints "session ID" at the start,
then "created PATH", "set VALUE" and "watched VALUE". It prints "lost" if the session expires. After
a line of input it stops the load and prints "done". It exits at the end of the input.
"""

import logging
import os
import sys
import threading

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ConnectionClosedError, ConnectionLoss, OperationTimeoutError, SessionExpiredError

logging.basicConfig(stream=sys.stderr, level=logging.WARNING)
printing = threading.Lock()


def output(*words):
    with printing:
        print(*words, flush=True)


def load(zk, ended):
    n = 0
    while not ended.wait(0.02):
        n += 1
        try:
            output("created", zk.create("/python/%06d" % n, b""))
            zk.set("/python", b"%d" % n)
            output("set", n)
        except (ConnectionLoss, ConnectionClosedError, OperationTimeoutError):
            pass  # the result is unknown
        except SessionExpiredError:
            output("lost")
            return


def main():
    zk = KazooClient(hosts=sys.argv[1], timeout=int(sys.argv[2]) / 1000,
                     connection_retry={"max_tries": -1, "delay": 0.05, "max_delay": 0.2})
    zk.add_listener(lambda state: output("lost") if state == KazooState.LOST else None)
    zk.start(timeout=30)
    output("session", "%x" % (zk.client_id[0] & (1 << 64) - 1))
    zk.create("/python", b"0")
    zk.create("/python-ephemeral", b"", ephemeral=True)
    zk.DataWatch("/watched", lambda data, stat: output("watched", data.decode()))
    ended = threading.Event()
    loading = threading.Thread(target=load, args=(zk, ended))
    loading.start()
    sys.stdin.readline()
    ended.set()
    loading.join()
    output("done")
    sys.stdin.read()
    os._exit(0)  # the session goes on until it expires


if __name__ == "__main__":
    main()
