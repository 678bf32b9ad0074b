"""Checks that a team can neither read nor change the znodes that follow its name."""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import OPEN_ACL_UNSAFE

team, *paths = sys.argv[1:]
zk = KazooClient(
    "zk1:2181,zk2:2181,zk3:2181",
    use_ssl=True,
    ca=f"{team}/ca.crt",
    certfile=f"{team}/tls.crt",
    keyfile=f"{team}/tls.key",
)
zk.start()
with zk.Lock(f"/{team}/python/lock"):
    assert zk.get(f"/{team}/db/password")[0] == b"secret"

for path in paths:
    zk.sync(path)
    requests = {
        "set": zk.set_async(path, b"changed"),
        "setAcl": zk.set_acls_async(path, OPEN_ACL_UNSAFE),
        "create": zk.create_async(path + "/new"),
        "delete": zk.delete_async(path),
    }
    if not path.startswith(("/services/", "/zookeeper/")):  # everyone may read those
        requests |= {"get": zk.get_async(path), "ls": zk.get_children_async(path)}
    for name, request in requests.items():
        try:
            request.get()
        except NoAuthError:
            continue
        sys.exit(f"{team} may {name} {path}")
zk.stop()
