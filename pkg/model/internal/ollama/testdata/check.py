"""Checks that a model of examples/tool-calls makes its calls in lockstep, llama.cpp and Ollama.

    python3 check.py LOCKSTEP MODEL    needs ollama and llama-server in PATH

The servers listen on free loopback ports. Ollama gets a temporary home, and its cloud features are off.
Set SKIP_OLLAMA_RUN=1 to run the check without querying Ollama.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

TEST = Path(__file__).parents[5] / "examples/tool-calls/data/test.jsonl"
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_address() -> str:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{s.getsockname()[1]}"


def post(url: str, body: dict[str, Any]) -> Any:
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode(), headers)
    with DIRECT.open(request, timeout=600) as response:
        return json.load(response)


@contextlib.contextmanager
def server(command: list[str], ready: str, env: dict[str, str]) -> Iterator[None]:
    """Runs a server, from when the URL ready answers. After a failure it prints the end of the log."""
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen(command, env=env, stdout=log, stderr=log)
        try:
            for _ in range(1200):
                with contextlib.suppress(OSError), DIRECT.open(ready, timeout=10):
                    break
                if process.poll() is not None:
                    raise RuntimeError(f"{command[0]} has ended")
                time.sleep(0.25)
            yield
        except Exception:
            log.seek(0)
            print(log.read()[-6000:], file=sys.stderr)
            raise
        finally:
            process.terminate()
            process.wait()


def calls_of(message: dict[str, Any]) -> list[tuple[str, Any]]:
    functions = [call["function"] for call in message.get("tool_calls") or []]
    pairs = [(f["name"], f["arguments"]) for f in functions]
    return [(name, json.loads(a) if isinstance(a, str) else a) for name, a in pairs]


def ask(name: str, address: str) -> list[tuple[Any, int]]:
    """Returns the calls and the number of prompt tokens for each test conversation."""
    results, right = [], 0
    for line in TEST.read_text().splitlines():
        record = json.loads(line)
        *messages, want = record["messages"]
        body = {"messages": messages, "tools": record["tools"], "model": "tuned"}
        body |= {"temperature": 0, "max_tokens": 48}
        response = post(f"http://{address}/v1/chat/completions", body)
        calls = calls_of(response["choices"][0]["message"])
        results.append((calls, response["usage"]["prompt_tokens"]))
        right += calls == calls_of(want)
    print(f"{name}: {right} of {len(results)} answers have the right calls", flush=True)
    return results


def main(lockstep: str, model: str, home: str) -> None:
    at = free_address()
    env = {"PATH": os.environ["PATH"], "HOME": home, "OLLAMA_NO_CLOUD": "1"}
    env |= {"OLLAMA_MODELS": f"{home}/models", "OLLAMA_HOST": free_address()}
    gguf, ollama = f"{home}/tuned.gguf", env["OLLAMA_HOST"]
    subprocess.run([lockstep, "export", model, "--gguf", gguf], check=True)
    command = [lockstep, "serve", model, "--name", "tuned", "--listen", at]
    command += ["--precision", "float32"]  # the export has no int8 weights
    with server(command, f"http://{at}/v1/models", dict(os.environ)):
        want = ask("lockstep", at)
    assert any(calls for calls, _ in want), "the model makes no call"

    with server(["ollama", "serve"], f"http://{ollama}/api/version", env):
        create = ["ollama", "create", "tuned", "-f", "tuned.Modelfile"]
        subprocess.run(create, env=env, cwd=home, check=True, capture_output=True)
        shown = post(f"http://{ollama}/api/show", {"model": "tuned"})
        assert "tools" in shown["capabilities"], shown["capabilities"]
        assert shown["template"] in Path(home, "tuned.Modelfile").read_text()
        at = free_address()
        command = ["llama-server", "-m", gguf, "--jinja", "-c", "1024", "-t", "1"]
        command += ["--host", "127.0.0.1", "--port", at.split(":")[1]]
        with server(command, f"http://{at}/health", env):
            got = ask("llama.cpp", at)
        assert got == want, (got, want)
        if not os.environ.get("SKIP_OLLAMA_RUN"):
            assert any(calls for calls, _ in ask("Ollama", ollama))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(os.path.abspath(sys.argv[1]), sys.argv[2], temporary)
