"""A cluster of real processes, and data to train on."""

import json
import os
import random
import socket
import subprocess
from contextlib import suppress
from pathlib import Path

import lockstep

# Guards against a hang, in seconds. No test depends on it otherwise.
TIMEOUT = 120


def program() -> str:
    return os.environ.get("LOCKSTEP_PROGRAM", "lockstep")


def run(*args: object, cwd: Path | None = None) -> str:
    """Run the lockstep command, and return its output."""
    done = subprocess.run([program(), *map(str, args)], cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def train(*args: object, cwd: Path) -> str:
    """Return the hash of the model that `lockstep train` gives."""
    output = run("train", *args, "--workers=1", "--out=reference.safetensors", "--json", cwd=cwd)
    return json.loads(output.splitlines()[-1])["weights_sha256"]


def free_addresses(count: int) -> list[str]:
    """Return free addresses below the ephemeral range, which the system gives to no other socket."""
    addresses: list[str] = []
    for port in random.sample(range(20000, 30000), 100):
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            addresses.append(f"127.0.0.1:{port}")
        if len(addresses) == count:
            return addresses
    raise OSError("no free ports from 20000 to 29999")


class Cluster:
    """Coordinators c1, c2, … and the worker w1. With TLS, the users are anna (submit) and vera (view)."""

    def __init__(self, folder: Path, coordinators: int, tls: bool) -> None:
        self.folder, self.tls = folder, tls
        self.addresses = {f"c{n + 1}": address for n, address in enumerate(free_addresses(coordinators))}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        if tls:
            run("certs", *self.addresses, "w1", cwd=folder)
            run("certs", "--role=submit", "anna", cwd=folder)
            run("certs", "--role=view", "vera", cwd=folder)
        for name in (*self.addresses, "w1"):
            self.start(name)

    def certificates(self, name: str) -> dict[str, Path]:
        certs = self.folder / "certs"
        files = {"tls_ca": certs / "ca.pem", "tls_cert": certs / f"{name}.pem", "tls_key": certs / f"{name}-key.pem"}
        return files if self.tls else {}

    def _tls_flags(self, name: str) -> list[str]:
        return [f"--{option.replace('_', '-')}={file}" for option, file in self.certificates(name).items()]

    def start(self, name: str, *flags: str) -> None:
        if name in self.addresses:
            peers = ",".join(f"{peer}={address}" for peer, address in self.addresses.items())
            args = ["coordinator", f"--listen={self.addresses[name]}", f"--peers={peers}"]
        else:
            args = ["worker", "--listen=127.0.0.1:0", "--threads=1", f"--coordinators={','.join(self.addresses.values())}"]
        args += [f"--id={name}", f"--data-dir={self.folder / name}", "--until-eof", *self._tls_flags(name), *flags]
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen([program(), *args], stdin=subprocess.PIPE, stdout=log, stderr=log)

    def kill(self, name: str) -> None:
        with self.processes.pop(name) as process:
            process.kill()

    def close(self) -> None:
        for name in list(self.processes):
            self.kill(name)

    def leader(self) -> str:
        with self.client() as client:
            client.jobs()  # waits for an election
        nodes = json.loads(run("nodes", "--json", "-c", ",".join(self.addresses.values()), *self._tls_flags("anna")))
        return next(c["id"] for c in nodes["coordinators"] if c["leader"])

    def client(self, user: str = "anna", first: str = "c1") -> lockstep.Client:
        """Return a client that tries the coordinator first before the others."""
        addresses = [self.addresses[name] for name in sorted(self.addresses, key=lambda name: name != first)]
        return lockstep.Client(addresses, timeout=TIMEOUT, patience=TIMEOUT, **self.certificates(user))
