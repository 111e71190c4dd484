"""Measures what missing, uneven and dying machines cost a job, with real workers under CPU quotas.

    python3 bench/machines.py PROGRAM [missing] [uneven] [dying] [--seconds 10]

Needs root on Linux, two idle cores, the cpu controller of cgroups, unshare and ip. Every worker has an address of its own
in a private network namespace, so it counts as a machine and sends over TCP.
"""

import argparse
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

PERIOD = 10_000  # µs of a CPU quota
GPT = """name: gpt
data: {format: text, train: input.txt, length: 64}
model: [embedding: 128, positions, residual: [layer_norm, {attention: {heads: 4, causal: true}}],
  residual: [layer_norm, dense: 512, gelu, dense: 128], layer_norm, dense]
loss: cross_entropy
optimizer: {adam: 0.002}
schedule: cosine
epochs: 20
global_batch: 64
"""
MLP = """name: mlp
data: {format: csv, train: table.csv, target: y}
model: [dense: 2600, relu, dense: 2600, relu, dense: 1]
loss: mse
optimizer: {adam: 0.0001}
epochs: 5000
global_batch: 32
lanes: 2
workers: {prefer: 2}
checkpoint: {every: 5000}
"""
ADJUST = "scale.adjust=[global_batch, lanes, lr, warmup, epochs]"  # Muon would shorten the job on one machine too


class Cluster:
    """A coordinator, and workers w1, w2 … with these fractions of a core."""

    def __init__(self, program: str, quotas: list[float], stack: ExitStack) -> None:
        self.program, self.stack, self.dir = program, stack, Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.dying = False  # w2 is killed above 150 MB, and restarts after a second
        self.deaths, self.restart_at = 0, 0.0
        self.groups = [self.group(n, quota) for n, quota in enumerate(quotas, 1)]
        self.start([program, "coordinator", "--listen", "127.0.0.1:7400", "--data-dir", "c", "--insecure"])
        self.workers = [self.worker(n) for n in range(1, len(quotas) + 1)]
        self.run("cluster", "ready", "--workers", str(len(quotas)))

        r = random.Random(1)
        words = ["".join(r.choices("abcdefghijklmnop", k=r.randint(2, 8))) for _ in range(500)]
        (self.dir / "input.txt").write_text(" ".join(r.choices(words, k=100_000)))
        (self.dir / "table.csv").write_text("a,b,y\n" + "".join(f"{i % 5},{i % 7},{i % 5 * (i % 7)}\n" for i in range(128)))

    def group(self, n: int, quota: float) -> Path:
        root = Path("/sys/fs/cgroup")
        v2 = (root / "cgroup.controllers").exists()
        group = (root if v2 else root / "cpu") / f"lockstep-{os.getpid()}-{n}"
        group.mkdir()
        self.stack.callback(group.rmdir)
        if v2:
            (group / "cpu.max").write_text(f"{int(quota * PERIOD)} {PERIOD}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD))
            (group / "cpu.cfs_quota_us").write_text(str(int(quota * PERIOD)))
        return group

    def start(self, command: list[str]) -> subprocess.Popen[bytes]:
        process = self.stack.enter_context(subprocess.Popen(command, cwd=self.dir))
        self.stack.callback(process.kill)
        return process

    def worker(self, n: int) -> subprocess.Popen[bytes]:
        enter = ["sh", "-c", f'echo $$ >{self.groups[n - 1]}/cgroup.procs && exec "$@"', "-"]
        flags = f"--id w{n} --listen 10.0.0.{n}:7401 --data-dir w{n} --audit audit{n} --threads 1 --insecure"
        return self.start([*enter, self.program, "worker", *flags.split()])

    def run(self, *args: str) -> str:
        """Returns the output of a command, or with --json only its JSON."""
        stderr = None if "--json" in args else subprocess.STDOUT
        done = subprocess.run([self.program, *args], cwd=self.dir, stdout=subprocess.PIPE, stderr=stderr, text=True, check=False)
        if done.returncode:
            sys.exit(f"{args}: {done.stdout}")
        return done.stdout

    def job(self) -> Any:
        return json.loads(self.run("jobs", self.id, "--json"))

    def submit(self, text: str, *flags: str) -> None:
        (self.dir / "job.yaml").write_text(text)
        self.audit = self.stack.enter_context((self.dir / "audit1").open())
        self.audit.seek(0, os.SEEK_END)
        self.notes = self.run("submit", "job.yaml", *flags)
        self.id = re.findall(r"\b(?:gpt|mlp)-\d+", self.notes)[0]
        print(*re.findall(r"^.*(?:scale|cluster): .*\n", self.notes, re.MULTILINE), sep="", end="")

    def service(self) -> None:
        w2 = self.workers[1]
        if w2.poll() is not None:
            if time.monotonic() > self.restart_at:
                self.workers[1] = self.worker(2)
        elif int(Path(f"/proc/{w2.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") > 150e6:
            w2.kill()
            w2.wait()
            self.deaths, self.restart_at = self.deaths + 1, time.monotonic() + 1

    def step_after(self, seconds: float, per_epoch: int) -> tuple[int, float]:
        """Returns the first step that w1 computes after some seconds, and when."""
        end, line = time.monotonic() + seconds, ""
        while time.monotonic() < end + 20:
            line += self.audit.readline()
            if not line.endswith("\n"):
                time.sleep(0.02)
                if self.dying:
                    self.service()
                continue
            computed, line = json.loads(line).get("computed"), ""
            if computed and time.monotonic() > end:
                return computed["epoch"] * per_epoch + computed["step"], time.monotonic()
        sys.exit(f"w1 does not train: {self.job()['reason']}")

    def measure(self, label: str, warm_up: float, seconds: float) -> None:
        """Prints the throughput of the job, and the time that all its steps would take."""
        per_epoch = self.job()["steps_per_epoch"]
        self.step_after(0, per_epoch)
        first, began = self.step_after(warm_up, per_epoch)
        last, ended = self.step_after(seconds, per_epoch)

        j, step = self.job(), (ended - began) / (last - first)
        planned = re.search(r"(\d+) steps \(", self.notes)
        steps = int(planned[1]) if planned else j["epochs"] * per_epoch
        lanes = [len(m["lanes"]) for m in j["members"]]
        print(f"{label}: {j['records'] / per_epoch / step:.1f} records/s, {steps * step:.0f} s in all, lanes {lanes}", *j.get("warnings", []), flush=True)


@contextmanager
def cluster(program: str, quotas: list[float]) -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(program, quotas, stack)


def missing(program: str, seconds: float) -> None:
    for n in (8, 4):
        with cluster(program, [1.4 / n] * n) as c:
            c.submit(GPT, "--machines", str(n), "--set", "scale.cores=1", "--set", ADJUST)
            for _ in range(2):
                c.measure(f"{n} of {n}", 4, seconds)
                c.run("cluster", "drain", f"w{n}")
                c.measure(f"{n - 1} of {n}", 2, seconds)
                c.run("cluster", "undrain", f"w{n}")


def uneven(program: str, seconds: float) -> None:
    plan = ["--machines", "all", "--set", ADJUST]
    with cluster(program, [0.8, 0.2, 0.2, 0.2]) as c:
        for label, flags in {"the server alone": ["--set", "workers.max=1"], "no plan": [], "--machines all": plan}.items():
            c.submit(GPT, *flags)
            c.measure(label, 3, seconds)
            c.run("cancel", c.id)


def dying(program: str, seconds: float) -> None:
    with cluster(program, [0.8, 0.8]) as c:
        c.run("cluster", "drain", "w2")
        c.submit(MLP)
        c.measure("the healthy worker alone", 1, seconds)
        c.run("cancel", c.id)

        c.run("cluster", "undrain", "w2")
        c.dying = True
        c.submit(MLP)
        c.measure("with a dying worker", 0, 5 * seconds)
        print(c.deaths, "deaths")


def main() -> None:
    cases = {f.__name__: f for f in (missing, uneven, dying)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("cases", nargs="*", default=list(cases))
    parser.add_argument("--seconds", type=float, default=10, help="of each measurement; five times as many with a dying worker")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "--inside"])

    subprocess.run("ip link set lo up && ip address add 10.0.0.1/24 dev lo", shell=True, check=True)
    os.environ.update(LOCKSTEP_COORDINATORS="127.0.0.1:7400", LOCKSTEP_LOG_LEVEL="error")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stops the processes, and removes the cgroups
    for name in args.cases:
        cases[name](args.program, args.seconds)


if __name__ == "__main__":
    main()
