"""Download a model with the real huggingface_hub, from a local mock of the hub that stores weights in Xet.

    fill_hub_cache.py MODEL_FOLDER OWNER/NAME

The model goes to the cache that the environment names. The mock implements only what a download needs:
the hub's listing of files, and the reconstruction API of Xet (https://huggingface.co/docs/xet/download-protocol).
"""

import hashlib
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import hf_xet

COMMIT = "0123456789abcdef0123456789abcdef01234567"
CHUNK_BYTES = 64 << 10

folder, repo = Path(sys.argv[1]), sys.argv[2]
weights = (folder / "model.safetensors").read_bytes()
xet_hash = hf_xet.hash_files([str(folder / "model.safetensors")])[0].hash

# Xet stores the chunks of a file in a container that it calls a xorb. Each chunk has a header with a version,
# its stored length, its compression (0 is none), and its unpacked length.
chunks = [weights[start : start + CHUNK_BYTES] for start in range(0, len(weights), CHUNK_BYTES)]
xorb = b"".join(2 * (b"\0" + len(chunk).to_bytes(3, "little")) + chunk for chunk in chunks)


def describe(file: Path) -> dict[str, Any]:
    """Return the entry of a file in the listing of the repository."""
    content = file.read_bytes()
    git_id = hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()
    entry = {"type": "file", "path": file.relative_to(folder).as_posix(), "size": len(content), "oid": git_id}
    if content == weights:
        entry["lfs"] = {"oid": hashlib.sha256(content).hexdigest(), "size": len(content), "pointerSize": 130}
        entry["xetHash"] = xet_hash
    return entry


class Hub(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        file = folder / path.partition(f"/resolve/{COMMIT}/")[2]
        if "/xet-read-token/" in path:
            expiry = int(time.time()) + 3600
            headers = {"X-Xet-Cas-Url": endpoint, "X-Xet-Access-Token": "test", "X-Xet-Token-Expiration": str(expiry)}
            self.send_json({"casUrl": endpoint, "accessToken": "test", "exp": expiry}, headers)
        elif path == f"/v1/reconstructions/{xet_hash}":
            self.send_reconstruction()
        elif path == "/xorb":
            self.send(206, xorb, {"Content-Range": f"bytes 0-{len(xorb) - 1}/{len(xorb)}"})
        elif path.startswith(f"/api/models/{repo}/tree/"):
            self.send_json([describe(file) for file in folder.rglob("*") if file.is_file()])
        elif path.startswith(f"/api/models/{repo}"):
            self.send_json({"id": repo, "sha": COMMIT})
        elif file.is_file() and file.name != "model.safetensors":  # weights come only through Xet
            self.send(200, file.read_bytes(), {"X-Repo-Commit": COMMIT, "ETag": describe(file)["oid"]})
        else:
            self.send(404, b"", {})

    do_HEAD = do_GET

    def send_reconstruction(self) -> None:
        # The client asks for further ranges of the file until one is refused.
        if not self.headers.get("Range", "bytes=0-").startswith("bytes=0-"):
            self.send(416, b"", {})
            return

        xorb_hash = hashlib.sha256(xorb).hexdigest()  # the client uses it only as a name
        all_chunks = {"start": 0, "end": len(chunks)}
        term = {"hash": xorb_hash, "unpacked_length": len(weights), "range": all_chunks}
        source = {"range": all_chunks, "url": f"{endpoint}/xorb", "url_range": {"start": 0, "end": len(xorb) - 1}}
        self.send_json({"offset_into_first_range": 0, "terms": [term], "fetch_info": {xorb_hash: [source]}})

    def send_json(self, value: object, headers: dict[str, str] | None = None) -> None:
        self.send(200, json.dumps(value).encode(), {"Content-Type": "application/json", **(headers or {})})

    def send(self, status: int, body: bytes, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


server = ThreadingHTTPServer(("127.0.0.1", 0), Hub)
endpoint = f"http://127.0.0.1:{server.server_port}"
threading.Thread(target=server.serve_forever, daemon=True).start()

# huggingface_hub reads these variables when it is imported.
os.environ.pop("HF_HUB_ETAG_TIMEOUT", None)  # a value meant for a slow mirror can be too large for its HTTP client
os.environ.update(HF_ENDPOINT=endpoint, HF_HUB_DISABLE_XET="0", HF_HUB_OFFLINE="0", HF_HUB_DISABLE_TELEMETRY="1")
import huggingface_hub

print("huggingface_hub", huggingface_hub.__version__, "has filled", huggingface_hub.snapshot_download(repo))
