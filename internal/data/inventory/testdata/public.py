"""Write public.json: the file names of public datasets, and those that Hugging Face's `datasets` holds out.

The names come from the repository github.com/huggingface/datasets at COMMIT. Its loader of each dataset had a
dummy_data.zip, which mimics the download: the original names, but not always all files. Needs `datasets` and a clone:

    python public.py CLONE
"""

import io
import json
import re
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import datasets
from datasets.data_files import DataFilesDict, get_data_patterns

COMMIT = "2f9a6a5bf3e25944b3620c870896dce0c8c0d52f"
NAMES = """ai2_arc anli art banking77 bbc_hindi_nli billsum boolq c4 civil_comments commonsense_qa conll2003 cos_e dbpedia_14
empathetic_dialogues esnli gap gsm8k hellaswag liar multi_nli openbookqa paws piqa ptb_text_only sciq scitail snli social_i_qa
squad swag tweet_eval wiki_qa wikitext winogrande wnut_17 xnli yelp_polarity"""


def git(*args: str) -> bytes:
    return subprocess.run(["git", "-C", sys.argv[1], *args], capture_output=True, check=True).stdout


def files_of(name: str) -> list[str]:
    listed = git("ls-tree", "-r", "--name-only", COMMIT, f"datasets/{name}/").decode().splitlines()
    first = next(path for path in listed if path.endswith(".zip"))
    members = zipfile.ZipFile(io.BytesIO(git("show", f"{COMMIT}:{first}"))).namelist()
    files = [m.removeprefix("dummy_data/") for m in members if not re.search(r"/$|__MACOSX|\.DS_Store|TODO", m)]
    return sorted(re.sub(r"[^/]*\.(zip|tgz|tar\.gz)/", "", file) for file in files)  # as they are unpacked


def held_out(files: list[str]) -> list[str]:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder).resolve()
        for file in files:
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            (root / file).touch()
        splits = DataFilesDict.from_patterns(get_data_patterns(str(root)), base_path=str(root))
        others = {file for found in splits.values() for file in found} - set(splits.get("train", []))  # a file may be in several
        return sorted(Path(file).relative_to(root).as_posix() for file in others)


lines = []
for name in NAMES.split():
    files = files_of(name)
    lines.append(json.dumps({"name": name, "files": files, "held_out": held_out(files)}))
joined = ",\n".join(lines)
Path(__file__).with_suffix(".json").write_text(f'{{"version": "{datasets.__version__}", "datasets": [\n{joined}\n]}}\n')
