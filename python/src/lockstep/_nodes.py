"""The machines of a cluster, as plain data."""

from dataclasses import dataclass, replace
from typing import Literal

from lockstep.v1 import jobs_pb2


@dataclass(frozen=True)
class Node:
    """A coordinator or a worker."""

    id: str
    role: Literal["leader", "follower", "worker"]
    address: str
    alive: bool
    version: str
    job: str = ""
    """The id of the job that a worker trains; empty if it is free."""
    threads: int = 0
    memory_bytes: int = 0
    """What a worker may use; 0 if it is unknown."""
    trouble: str = ""
    """Why the node does no work although it is alive, or why its version is refused; otherwise empty."""
    unreachable: str = ""
    """Why the leader cannot call a worker, which then trains over outbound connections; empty if it can."""
    labels: tuple[str, ...] = ()
    disk_free_bytes: int = 0
    """Free space on the disk of its data directory; 0 if it is unknown."""


def nodes_of(answer: jobs_pb2.NodesResponse) -> list[Node]:
    nodes = [
        Node(c.id, "leader" if c.leader else "follower", c.address, c.alive, c.version, trouble=c.trouble, disk_free_bytes=c.disk.free_bytes)
        for c in answer.coordinators
    ]
    for w in answer.workers:
        faulty = "it has computed wrong results, and gets no jobs until it restarts"
        trouble = faulty if w.faulty else "it is drained" if w.drained else w.incompatible
        node = Node(w.id, "worker", w.address, w.alive, w.version, w.job_id, w.threads, w.memory_limit_bytes, trouble, w.unreachable)
        nodes.append(replace(node, labels=tuple(w.labels), disk_free_bytes=w.load.disk.free_bytes))
    return nodes
