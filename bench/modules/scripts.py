"""Runs whole training scripts from the command to the saved and evaluated model: in PyTorch, and with lockstep.torch.

    python bench/modules/scripts.py run cifar|distilbert|smollm pytorch|compiled|float32|mixed DATA
    python bench/modules/scripts.py report    # a table for bench/results/one-machine.md

Each run takes up to about ten minutes on two cores, and appends a record. Each script says what its DATA are. They need Linux,
the packages of .ci/torch-requirements.txt and the command lockstep. Download the models before timing.

Memory is the peak of the summed proportional set sizes (PSS) of all processes, so shared pages count once. Disk is the peak size
of all that the run writes, with temporary files, caches and checkpoints. Both are sampled twice a second. The first step is timed
from the call of fit to the end of that step. PyTorch measures the quality, on held-out records.
"""

import argparse
import json
import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from datetime import date
from importlib import metadata
from pathlib import Path
from typing import Any, NamedTuple


class Script(NamedTuple):
    title: str
    length: int
    unit: str


HERE = Path(__file__).resolve().parent
PEERS = ["pytorch", "compiled"]
MODES = [*PEERS, "float32", "mixed"]
SCRIPTS = {
    "cifar": Script("ResNet-20, augmented CIFAR-10", 4, "epochs"),
    "distilbert": Script("DistilBERT, `Trainer`, BANKING77", 313, "steps"),
    "smollm": Script("SmolLM2-135M, LoRA, `SFTTrainer`, AG News", 140, "steps"),
}
SAMPLE_EVERY = 0.5  # seconds
FIRST_STEP = "first-step.txt"


def resident_bytes(root: int) -> dict[int, int]:
    """Return the resident sizes of a process and its descendants, by pid."""
    parents, pages = {}, {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(OSError):  # it has ended
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            parents[pid], pages[pid] = int(fields[1]), int(fields[21])

    family = [root]
    for pid in family:
        family.extend(child for child, parent in parents.items() if parent == pid)
    return {pid: pages.get(pid, 0) * resource.getpagesize() for pid in family}


def proportional_bytes(pid: int) -> int:
    with suppress(OSError, IndexError):  # it has ended
        return 1024 * int(re.findall(r"\nPss: *(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[0])
    return 0


def disk_bytes(folder: str) -> int:
    blocks = {}  # by inode, so that hard links count once
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):  # it was removed
                stat = os.lstat(Path(parent, name))
                blocks[stat.st_ino] = stat.st_blocks
    return 512 * sum(blocks.values())


def environment(folder: str) -> dict[str, str]:
    """Send everything that a run writes to a folder. Downloaded models stay where they are."""
    cache = os.getenv("XDG_CACHE_HOME") or Path.home() / ".cache"
    kept = {name: value for name, value in os.environ.items() if name == "LOCKSTEP_PROGRAM" or not name.startswith(("LOCKSTEP_", "XDG_"))}
    kept["PYTHONPATH"] = str(HERE.parents[1] / "python/src")
    return {"HF_HOME": f"{cache}/huggingface"} | kept | {"HOME": folder, "TMPDIR": folder, "HF_HUB_DISABLE_TELEMETRY": "1"}


def measure(command: list[str], folder: str) -> dict[str, Any]:
    output, start = Path(folder, "output.txt"), time.perf_counter()
    memory = resident = disk = 0
    with output.open("w") as file, subprocess.Popen(command, cwd=folder, env=environment(folder), stdout=file) as process:
        while process.poll() is None:
            sizes = resident_bytes(process.pid)
            if sum(sizes.values()) > resident:  # reading the PSS stalls a process, so only new peaks get it
                resident = sum(sizes.values())
                memory = max(memory, sum(map(proportional_bytes, sizes)))
            disk = max(disk, disk_bytes(folder))
            with suppress(subprocess.TimeoutExpired):
                process.wait(SAMPLE_EVERY)

    seconds = time.perf_counter() - start
    if process.returncode:
        sys.exit(f"{output.read_text()}the script has failed with code {process.returncode}, so nothing is recorded")

    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    costs = {"seconds": seconds, "cpu_seconds": usage.ru_utime + usage.ru_stime, "memory": memory, "disk": max(disk, disk_bytes(folder))}
    if (first_step := Path(folder, FIRST_STEP)).exists():
        costs["first_step"] = float(first_step.read_text())
    return costs | json.loads(output.read_text().splitlines()[-1])


def run(args: argparse.Namespace) -> None:
    if limits := [name for name in ("OMP_NUM_THREADS", "MKL_NUM_THREADS", "GOMAXPROCS") if os.environ.pop(name, None)]:
        print(f"ignoring {', '.join(limits)}: both sides get all cores; use taskset for fewer", file=sys.stderr)

    length = args.length or SCRIPTS[args.script].length
    timer = [] if args.mode in PEERS else [str(HERE / "first_step.py"), FIRST_STEP]
    command = [sys.executable, *timer, str(HERE / f"{args.script}.py"), args.mode, str(args.data.resolve()), str(length)]
    cpu = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [os.uname().machine]
    machine = f"{cpu[0]}, {len(os.sched_getaffinity(0))} cores, PyTorch {metadata.version('torch')}, {date.today()}"

    record = {"script": args.script, "mode": args.mode, "length": length, "model": args.model, "machine": machine}
    with tempfile.TemporaryDirectory(dir=args.work) as folder:
        record |= measure(command + ([args.model] if args.model else []), folder)

    with args.records.open("a") as file:
        print(json.dumps(record), file=file)
    print(json.dumps(record))


def median(runs: list[dict[str, Any]], name: str) -> float:
    return statistics.median(record[name] for record in runs)


def cells(runs: list[dict[str, Any]], baseline: list[dict[str, Any]]) -> list[str]:
    seconds = median(runs, "seconds")
    speedup = f"**{median(baseline, 'seconds') / seconds:.2f}**" if baseline else ""
    first_step = f"{median(runs, 'first_step'):.0f}" if all("first_step" in record for record in runs) else ""
    sizes = [f"{median(runs, name) / 1e9:.2f}" for name in ("memory", "disk")]
    return [str(len(runs)), f"{seconds:.0f}", speedup, first_step, *sizes, f"{median(runs, 'loss'):.3f}", f"{100 * median(runs, 'accuracy'):.1f}"]


def report(args: argparse.Namespace) -> None:
    records = [json.loads(line) for line in args.records.read_text().splitlines()]
    groups: dict[str, list[dict[str, Any]]] = {}
    for record in records:
        script = SCRIPTS[record["script"]]
        title = f"[{record['model'] or script.title}](../modules/{record['script']}.py), {record['length']} {script.unit}"
        groups.setdefault(title, []).append(record)

    print("; ".join(dict.fromkeys(record["machine"] for record in records)) + ".")
    print("Whole scripts, with imports, checks and evaluation; medians of all runs. [The driver](../modules/scripts.py) has the method.\n")
    print("| script | mode | runs | time, s | **speedup** | first step, s | memory, GB | disk, GB | test loss | accuracy, % |")
    print("|---|---|" + "---:|" * 8)
    for title, group in groups.items():
        by_mode = {mode: [record for record in group if record["mode"] == mode] for mode in MODES}
        for mode, runs in by_mode.items():
            if runs:
                print("|", " | ".join([title, mode, *cells(runs, by_mode["pytorch"])]), "|")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--records", type=Path, default=HERE.parent / "results/modules.jsonl")
    commands = parser.add_subparsers(required=True)
    commands.add_parser("report").set_defaults(command=report)

    one = commands.add_parser("run")
    one.set_defaults(command=run)
    one.add_argument("script", choices=SCRIPTS)
    one.add_argument("mode", choices=MODES)
    one.add_argument("data", type=Path)
    one.add_argument("--length", type=int, help="another number of epochs or steps")
    one.add_argument("--model", help="another pretrained model")
    one.add_argument("--work", default="/var/tmp", help="a folder on a disk, since lockstep avoids those in memory")

    args = parser.parse_args()
    args.command(args)


if __name__ == "__main__":
    main()
