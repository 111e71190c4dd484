"""Measures what short jobs cost around their steps, for several builds of lockstep side by side. Linux only.

    python bench/passes.py OLD NEW [--gigabytes 0.1] [--rows distilbert,table,photos] [--commands train,submit]

Run it in the root of the repository. It downloads DistilBERT, and generates the other data.
Each job has two steps. A first job has empty caches, and a second job differs from it only in its seed. "start" is the time
until the first step. The bytes include network traffic.
"""

import argparse
import os
import random
import re
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

Usage = tuple[float, ...]  # CPU seconds, bytes read, bytes written

WORDS = "card money transfer fee account pending cash rate lost new my the why is how can I get when will"

DISTILBERT = """name: distilbert
data: {format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category}}
model: [pretrained: {model: "hf://distilbert/distilbert-base-uncased", mode: full}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 2
global_batch: 16
calibrate: false
"""


def usage(pid: int, ended_only: bool = False) -> Usage:
    """Returns what a process and its descendants have used; with ended_only, the CPU time is that of its ended children."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        io = Path(f"/proc/{pid}/io").read_text().split()
        children = " ".join(p.read_text() for p in Path(f"/proc/{pid}/task").glob("*/children")).split()
    except OSError:  # it has just ended, and counts for its parent
        return (0, 0, 0)
    own = (sum(map(int, stat[13 if ended_only else 11 : 15])) / os.sysconf("SC_CLK_TCK"), int(io[1]), int(io[3]))
    return own if ended_only else total([own, *(usage(int(child)) for child in children)])


def total(usages: list[Usage]) -> Usage:
    return tuple(map(sum, zip(*usages, strict=True)))


def minus(a: Usage, b: Usage) -> Usage:
    return tuple(x - y for x, y in zip(a, b, strict=True))


class Bench:
    """One build with empty caches."""

    def __init__(self, program: str, home: Path) -> None:
        self.program, self.home, self.daemons, self.flags = program, home, dict[str, int](), list[str]()
        self.version = subprocess.check_output([program, "version"], text=True).split()[1].strip(",")

    def env(self, machine: str) -> dict[str, str]:
        env = {name: value for name, value in os.environ.items() if not name.startswith(("LOCKSTEP_", "XDG_"))}
        return {"HF_HOME": str(Path.home() / ".cache/huggingface"), **env, "HOME": str(self.home / machine)}

    def tls(self, name: str) -> list[str]:
        return [f"--tls-ca={self.home}/ca.pem", f"--tls-cert={self.home}/{name}.pem", f"--tls-key={self.home}/{name}-key.pem"]

    @contextmanager
    def cluster(self) -> Iterator[None]:
        """Runs a coordinator and a worker, with TLS. As on separate machines, they share no file."""
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        roles = {"coordinator": ["--listen", address], "worker": ["--coordinators", address, "--listen=127.0.0.1:0"]}
        subprocess.check_output([self.program, "certs", "--dir", self.home, "me", *(f"{name}=127.0.0.1" for name in roles)], stderr=subprocess.STDOUT)
        (self.home / "empty").mkdir()

        with ExitStack() as stack:
            for name, args in roles.items():
                args += [f"--id={name}", f"--data-dir={self.home}/{name}", f"--data-roots={self.home}/empty", "--log-level=error"]
                daemon = stack.enter_context(subprocess.Popen([self.program, name, *args, *self.tls(name)], env=self.env(name)))
                stack.callback(daemon.kill)
                self.daemons[name] = daemon.pid
            self.flags = ["-c", address, *self.tls("me")]
            subprocess.check_output([self.program, "cluster", "ready", "--workers=1", *self.flags], stderr=subprocess.STDOUT)
            yield

    def sample(self) -> dict[str, Usage]:
        return {"command": usage(os.getpid(), ended_only=True), **{name: usage(pid) for name, pid in self.daemons.items()}}

    def print(self, row: str, times: list[float], before: dict[str, Usage], after: dict[str, Usage], model: str) -> None:
        """Prints a line for each role."""
        roles = {name: minus(after[name], before[name]) for name in after}
        cells = [row, self.version, *(f"{t:.1f}" for t in times), model]
        for role, (cpu, read, written) in roles.items():
            print("|", " | ".join([*cells, role, f"{cpu:.1f}", f"{read / 1e6:.1f}", f"{written / 1e6:.1f}"]), "|", flush=True)
            cells = [""] * len(cells)

    def job(self, row: str, *args: str) -> None:
        """Trains a job, on the cluster if there is one."""
        command = [self.program, *args, *self.flags, f"--out={self.home}/model.safetensors"]
        before, began, start, epoch, text = self.sample(), time.monotonic(), 0.0, 0.0, ""
        with subprocess.Popen(command, env=self.env("me"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            for line in process.stdout or []:
                text += line
                if report := re.match(r"epoch .* train: .* ([\d.]+) s$", line):
                    epoch = float(report[1])
                    start = time.monotonic() - began - epoch
        wall, after = time.monotonic() - began, self.sample()

        model = re.search(r"weights sha256:(\w{8})", text)
        if process.returncode or not model:
            raise SystemExit(text)
        self.print(row, [wall, start, epoch], before, after, f"`{model[1]}`")

        busy = self.sample()  # the cluster examines the model now
        while self.daemons:
            time.sleep(3)
            busy, earlier = self.sample(), busy
            if minus(total(list(busy.values())), total(list(earlier.values())))[0] < 0.05 * len(self.daemons):
                break


def generate(data: Path, rows: list[str], gigabytes: float) -> None:
    r = random.Random(1)
    (data / "texts.csv").write_text("text,kind\n" + "".join(f"{' '.join(r.choices(WORDS.split(), k=12))},k{i % 8}\n" for i in range(400)))
    (data / "distilbert.yaml").write_text(DISTILBERT)

    if "table" in rows:
        numbers = [f"{r.gauss(0, 1):.8f}" for _ in range(1 << 18)]
        with (data / "table.csv").open("w") as table:
            table.write("a,b,c,d,e,f,g,h,y\n")
            table.writelines(f"{','.join(r.choices(numbers, k=8))},{r.choice('uv')}\n" for _ in range(int(gigabytes * 1e9 / 94)))
    if "photos" in rows:
        flags = [f"--gigabytes={gigabytes}", "--layout=loose", "--size=64", f"--generate-only={data}/photos"]
        subprocess.run(["go", "run", "./bench/datasets", *flags], check=True)


def measure(b: Bench, row: str, data: Path, command: str) -> None:
    args = {
        "distilbert": [f"{data}/distilbert.yaml"],
        "table": [f"{data}/table.csv", "--target=y", "--set=steps=2"],
        "photos": [f"{data}/photos/job.yaml", "--set=steps=2", "--set=workers.min=1"],
    }[row]
    with ExitStack() as stack:
        if command == "submit":
            stack.enter_context(b.cluster())
        for seed, nth in enumerate(["first", "second"]):
            b.job(f"{row}, {command}, {nth} job", command, *args, f"--set=seed={seed}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+")
    parser.add_argument("--gigabytes", type=float, default=0.1, help="the size of the table, and of the photos")
    parser.add_argument("--rows", default="distilbert,table,photos")
    parser.add_argument("--commands", default="train,submit")
    options = parser.parse_args()
    rows = options.rows.split(",")

    with tempfile.TemporaryDirectory() as data:
        generate(Path(data), rows, options.gigabytes)
        if "distilbert" in rows:  # downloads it
            download = [options.programs[0], "validate", f"{data}/distilbert.yaml", "--set=precision=float32"]
            subprocess.check_output(download, env={**os.environ, "LOCKSTEP_DATA_CACHE": ""})

        print("| work | build | wall, s | start, s | epoch, s | model | role | CPU, s | read, MB | written, MB |")
        print("|---|---|---:|---:|---:|---|---|---:|---:|---:|")
        for row in rows:
            for command in options.commands.split(","):
                for program in options.programs:
                    with tempfile.TemporaryDirectory() as home:
                        measure(Bench(program, Path(home)), row, Path(data), command)


if __name__ == "__main__":
    main()
