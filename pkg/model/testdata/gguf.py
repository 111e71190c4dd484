"""Records in gguf.json what llama.cpp and Ollama make of the files of TestGGUF.

    LOCKSTEP_TIER=ci go test ./pkg/model -run 'TestGGUF$' -exports DIR
    python3 -B pkg/model/testdata/gguf.py DIR    needs llama-server and ollama in PATH

Last run with llama.cpp b9222 and Ollama 0.24.0.
"""

import hashlib
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "internal/ollama/testdata"))
from check import free_address, post, server  # type: ignore[import-not-found]


def llama_cpp(file: Path, texts: list[str]) -> dict[str, Any]:
    at = free_address()
    url = f"http://{at}"
    command = ["llama-server", "-m", str(file), "-t", "1", "-np", "1", "-fit", "off"]
    command += ["--host", "127.0.0.1", "--port", at.split(":")[1]]
    with server(command, f"{url}/health", dict(os.environ)):
        ids = [post(f"{url}/tokenize", {"content": t})["tokens"] for t in texts]
        messages = [{"role": "user", "content": texts[0]}]
        prompt = post(f"{url}/apply-template", {"messages": messages})["prompt"]
        chat = post(f"{url}/tokenize", {"content": prompt, "add_special": True})
        body = {"prompt": prompt, "n_predict": 1, "n_probs": 10, "temperature": 0}
        body["grammar"] = 'root ::= "a"'  # half a character would not be reported
        first = post(f"{url}/completion", body)["completion_probabilities"][0]
    top = {p["id"]: round(p["logprob"], 4) for p in first["top_logprobs"]}
    return {"Texts": ids, "Chat": chat["tokens"], "Top": top}


def ollama(folder: Path, texts: list[str], env: dict[str, str]) -> dict[str, Any]:
    url = f"http://{env['OLLAMA_HOST']}/api"
    create = ["ollama", "create", folder.name]
    subprocess.run(create, env=env, cwd=folder, check=True, capture_output=True)
    options = {"num_predict": 1, "num_thread": 1, "temperature": 0}
    base = {"model": folder.name, "stream": False, "think": False, "options": options}
    messages = [{"role": "user", "content": texts[0]}]
    body = base | {"messages": messages, "logprobs": True, "top_logprobs": 1}
    chat = post(f"{url}/chat", body)
    if "logprobs" not in chat:  # the token is half a character
        chat = post(f"{url}/chat", body | {"format": {"type": "object"}})
    top = chat["logprobs"][0]["top_logprobs"][0]["logprob"]
    # The context has the ids of the prompt, up to </s> with the id 2, and of the answer.
    base |= {"template": "{{ .Prompt }}</s>", "options": options | {"stop": [""]}}
    ids = [post(f"{url}/generate", base | {"prompt": t})["context"] for t in texts]
    ids = [context[: context.index(2)] for context in ids]
    return {"Texts": ids, "Chat": chat["prompt_eval_count"], "Top": round(top, 4)}


def main(exports: Path, home: str) -> None:
    env = {"PATH": os.environ["PATH"], "HOME": home, "OLLAMA_NO_CLOUD": "1"}
    env |= {"OLLAMA_MODELS": f"{home}/models", "OLLAMA_HOST": free_address()}
    path = Path(__file__).with_suffix(".json")
    results = json.loads(path.read_text())
    with server(["ollama", "serve"], f"http://{env['OLLAMA_HOST']}/api/version", env):
        for folder in sorted(exports.iterdir()):
            file = folder / "m.gguf"
            digest = hashlib.sha256(file.read_bytes()).hexdigest()
            if results.get(folder.name, {}).get("SHA256") == digest:
                continue
            print(folder.name, flush=True)
            texts = json.loads((folder / "texts.json").read_text())
            result = {"SHA256": digest} | llama_cpp(file, texts)
            results[folder.name] = result | {"Ollama": ollama(folder, texts, env)}
            lines = [f'"{k}":{json.dumps(v)}' for k, v in results.items()]
            path.write_text("{\n" + ",\n".join(sorted(lines)) + "\n}\n")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(sys.argv[1]), temporary)
