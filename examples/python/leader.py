"""Joins an election, and leads until it is stopped.

The argument is a list of servers, by default 127.0.0.1:2181. See docs/programming.md.
"""

import sys

from kazoo.client import KazooClient

from billing import exit_if_disconnected
from curator import CuratorLatch


def main(servers: str) -> None:
    client = KazooClient(hosts=servers)
    client.add_listener(exit_if_disconnected)
    client.start()
    try:
        print("Waiting to lead.", flush=True)
        CuratorLatch(client, "/leaders/billing", "python").acquire()

        print("Leading. Press Enter to stop.", flush=True)
        sys.stdin.readline()
    finally:
        client.remove_listener(exit_if_disconnected)
        client.stop()  # ends the session, and with it the term


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:2181")
