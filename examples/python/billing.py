"""Takes a lock, and registers a service while it holds the lock.

The argument is a list of servers, by default 127.0.0.1:2181. See docs/programming.md.
"""

import json
import os
import sys
import time
import uuid

from kazoo.client import KazooClient, KazooState

from curator import CuratorLock


def exit_if_disconnected(state: str) -> None:
    """Without a connection the session can expire, and another process gets the lock."""
    if state == KazooState.SUSPENDED:
        print("Lost the connection.", file=sys.stderr)
        os._exit(1)  # sys.exit would end only kazoo's thread


def register(client: KazooClient, name: str, address: str, port: int) -> None:
    """Creates an ephemeral znode in the format of Curator's service discovery."""
    instance = {
        "name": name,
        "id": str(uuid.uuid4()),
        "address": address,
        "port": port,
        "serviceType": "DYNAMIC",
        "registrationTimeUTC": int(time.time() * 1000),
    }
    path = f"/services/{name}/{instance['id']}"
    client.create(path, json.dumps(instance).encode(), ephemeral=True, makepath=True)


def main(servers: str) -> None:
    client = KazooClient(hosts=servers)
    client.add_listener(exit_if_disconnected)
    client.start()
    try:
        print("Waiting for the lock.", flush=True)
        CuratorLock(client, "/locks/billing").acquire()
        register(client, "billing", "127.0.0.1", 9000)

        print("Holding the lock, and registered as billing. Press Enter to stop.", flush=True)
        sys.stdin.readline()
    finally:
        client.remove_listener(exit_if_disconnected)
        client.stop()  # ends the session, and with it the lock and the registration


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:2181")
