"""Trains one-line jobs, plain and planned, and prints the results that bench/results/plans.md summarizes.

A plan gives the same bits on one worker, so it needs no cluster. Results are kept by the hash of the resolved job:
after a change of the planner, the script trains only the plans that have changed. An interrupted training continues
from its checkpoint in DATA/checkpoints.
"""

import argparse
import hashlib
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mean
from typing import Any

from jobs import CLUSTERS, JOBS, Job

Result = dict[str, Any]
POINTS, LOSS_FRACTION = 0.005, 0.01  # by which a plan may be worse, however little the seeds differ


@dataclass
class Runs:
    """A resolved job, with its result for each seed."""

    text: str
    results: list[Result]

    def field(self, name: str, default: str = "") -> str:
        found = re.search(rf"\b{name}: (\w+)", self.text)
        return found[1] if found else default

    def values(self, metric: str) -> list[float]:
        return [result["metrics"][metric] for result in self.results]

    def settings(self) -> str:
        steps = max((result["steps"] for result in self.results), default="")
        return f"{self.field('planned', '1')} | {self.field('global_batch')} | {steps} | {self.field('gradients', 'int32')}"


def key(resolved: str) -> str:
    """Hashes a resolved job. Its scale and its version have done their work, and its edition follows from its network."""
    text = re.sub(r"(?m)^(scale|resolved|edition): .*\n", "", resolved)
    text = re.sub(r"(?m)^version: .*", 'version: "0.9"', text)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


@dataclass
class Trainer:
    program: Path
    data: Path
    kept: Path
    flags: list[str]  # of lockstep train
    trains: bool

    def lockstep(self, *arguments: str) -> str:
        done = subprocess.run([self.program, *arguments], cwd=self.data, capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(done.stderr)
        return done.stdout

    def runs(self, name: str, arguments: list[str], seeds: int) -> Runs:
        text = self.lockstep("validate", *arguments, "--resolved")
        results = [self.result({"name": name, "job": key(text), "seed": seed}, arguments) for seed in range(1, seeds + 1)]
        return Runs(text, [result for result in results if result])

    def result(self, run: Result, arguments: list[str]) -> Result | None:
        """Returns the kept result of a run, or trains it."""
        self.kept.touch()
        result: Result
        for result in map(json.loads, self.kept.read_text().splitlines()):
            if run.items() <= result.items():
                return result
        if not self.trains:
            return None

        with tempfile.TemporaryDirectory() as folder:
            flags = ["--set", f"seed={run['seed']}", "--workers", "1", "--runs", "none", "--out", f"{folder}/model.safetensors", "--json"]
            summary = json.loads(self.lockstep("train", *arguments, *flags, *self.flags).splitlines()[-1])
        metrics = {"loss": summary["loss"]} | (summary["metrics"] or {}) | summary.get("retrieval", {}).get("metrics", {})
        result = run | {"steps": summary["steps"], "metrics": metrics, "weights": summary["weights_sha256"][:16]}
        with self.kept.open("a") as file:
            print(json.dumps(result), file=file)
        return result


def verdict(metric: str, plain: list[float], planned: list[float]) -> str:
    """Compares the means of two jobs."""
    gain = mean(planned) - mean(plain)
    if metric == "loss":
        difference, worse, allowed = f"{100 * gain / mean(plain):+.1f} %", gain, LOSS_FRACTION * mean(plain)
    else:
        difference, worse, allowed = f"{100 * gain:+.2f}", -gain, POINTS

    if worse <= allowed:
        return difference
    return difference + (", within the spread" if worse <= max(plain) - min(plain) else " **missed**")


def rows(trainer: Trainer, name: str, job: Job) -> Iterator[str]:
    def values(runs: Runs) -> str:
        if not runs.results:
            return "not trained |"
        each = ", ".join(f"{value:.4g}" if job.metric == "loss" else f"{100 * value:.2f}" for value in runs.values(job.metric))
        return f"{each} | {mean(runs.values('loss')):.4g}"

    plain = trainer.runs(name, job.arguments.split(), job.seeds)
    yield f"| {job.title}; {job.metric} | – | {plain.settings()} | {values(plain)} | |"
    for cluster in job.clusters:
        plan = trainer.runs(name, f"{job.arguments} {CLUSTERS[cluster]}".split(), job.seeds)
        if key(plan.text) == key(plain.text):
            yield f"| | {cluster} | {plan.settings()} | the plain job | | |"
        elif plain.results and plan.results:
            yield f"| | {cluster} | {plan.settings()} | {values(plan)} | {verdict(job.metric, plain.values(job.metric), plan.values(job.metric))} |"
        else:
            yield f"| | {cluster} | {plan.settings()} | {values(plan)} | |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="the folder of the datasets, after datasets.py")
    parser.add_argument("jobs", nargs="*", default=JOBS, help=f"some of {', '.join(JOBS)}")
    parser.add_argument("--lockstep", type=Path, default="dist/lockstep")
    parser.add_argument("--results", type=Path, default="bench/results/plans.jsonl")
    parser.add_argument("--seeds", type=int, help="instead of those of each job")
    parser.add_argument("--clusters", nargs="*", choices=CLUSTERS, help="instead of those of each job; none trains only the plain job")
    parser.add_argument("--threads", type=int, help="instead of all cores")
    parser.add_argument("--table", action="store_true", help="train nothing, and print the results that exist")
    args = parser.parse_args()

    flags = ["--checkpoint-dir", "checkpoints"] + (["--threads", str(args.threads)] if args.threads else [])
    trainer = Trainer(args.lockstep.resolve(), args.data, args.results, flags, not args.table)
    print("| job; metric | planned for | uses | batch | steps | gradients | test result of each seed | test loss | difference |")
    print("| --- | --- | ---: | ---: | ---: | --- | --- | ---: | --- |")
    for name in args.jobs:
        job = JOBS[name]
        job = replace(job, seeds=args.seeds or job.seeds, clusters=job.clusters if args.clusters is None else tuple(args.clusters))
        for row in rows(trainer, name, job):
            print(row, flush=True)


if __name__ == "__main__":
    main()
