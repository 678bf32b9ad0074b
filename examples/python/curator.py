"""A lock and an election for kazoo that are shared with Curator, zebu's recipes and 'zebu lock'.

It needs kazoo 2.8 or later. See docs/reference/recipes.md.
"""

from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError
from kazoo.recipe.lock import Lock


class CuratorLock(Lock):
    """Curator's InterProcessMutex."""

    _NODE_NAME = "-lock-"

    def __init__(self, client: KazooClient, path: str, identifier: str = "") -> None:
        super().__init__(client, path, identifier, extra_lock_patterns=[self._NODE_NAME])

    def acquire(self, *args: Any, **kwargs: Any) -> bool:
        while True:
            try:
                return bool(super().acquire(*args, **kwargs))
            except NoNodeError:  # the server deletes Curator's directories when they are empty
                self.client.ensure_path(self.path)


class CuratorLatch(CuratorLock):
    """Curator's LeaderLatch. Its holder is the leader."""

    _NODE_NAME = "-latch-"
