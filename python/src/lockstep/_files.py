"""Finds the files of a job on this machine."""

import glob
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from lockstep._connection import StrPath
from lockstep._errors import InvalidJob
from lockstep._frames import DataFrame, is_frame, write_table

Source = StrPath | DataFrame

# What training may read of a model on the Hugging Face Hub.
_HUB_FILES = ["*.json", "chat_template.jinja", "model*.safetensors", "*_Dense/model.safetensors"]
_PICKLED_WEIGHTS = "pytorch_model*.bin"  # only without safetensors


def collect(
    paths: tuple[str, ...], given: Mapping[str, Source], root: Path, scratch: Path
) -> tuple[dict[str, Path], dict[str, list[str]]]:
    """Return the local file for each path of the upload, and the categorical columns of those that were DataFrames.

    paths are those that the job names, which are looked for below root unless given has them.
    DataFrames are written to the directory scratch.
    """
    files: dict[str, Path] = {}
    categories: dict[str, list[str]] = {}
    for n, (name, source) in enumerate(given.items()):
        if isinstance(source, str | os.PathLike):
            files.update(_below(name, Path(source)))
        elif is_frame(source):
            files[name] = scratch / f"{n}.csv"
            categories[name] = write_table(source, files[name])
        else:
            raise TypeError(f"files[{name!r}]: expected a path, or a DataFrame of pandas or polars, got {type(source).__name__}")
    replaced = {os.path.normpath(name) for name in (*given, *files)}
    for name in paths:
        if os.path.normpath(name) not in replaced:
            files.update((at, file) for at, file in _named(name, root) if os.path.normpath(at) not in replaced)
    return files, categories


def _named(name: str, root: Path) -> Iterator[tuple[str, Path]]:
    """Yield the files of a file, folder, pattern or model that a job names."""
    if name.startswith("hf://"):
        yield from _hub_model(name)
        return
    if "://" in name:
        raise InvalidJob(f"{name}: the Python client cannot read data from a URL; download the file, or use `lockstep submit`")
    name = name.replace("\\", "/")
    matches = [name] if (root / name).exists() else sorted(glob.glob(name, root_dir=root, recursive=True))
    if not matches:
        raise InvalidJob(
            f"cannot upload {name}, because {root / name} does not exist on this machine; if the files are on the cluster's "
            "machines, pass upload=False"
        )
    for match in matches:
        yield from _below(match, root / match)


def _below(name: str, path: Path) -> Iterator[tuple[str, Path]]:
    """Yield a file, or the files of a folder except hidden ones."""
    if path.is_file():
        yield name, path
    elif path.is_dir():
        for child in sorted(path.iterdir()):
            if not child.name.startswith(".") and (child.is_file() or child.is_dir() and not _is_loop(child)):
                yield from _below(f"{name}/{child.name}", child)
    else:
        raise InvalidJob(f"{path} is not a file or a folder")


def _is_loop(folder: Path) -> bool:
    return folder.is_symlink() and any(folder.samefile(above) for above in folder.parents)


def _hub_model(name: str) -> Iterator[tuple[str, Path]]:
    """Download a model into the cache that lockstep and transformers share, and yield its files."""
    try:
        from huggingface_hub import snapshot_download
    except ImportError:
        raise InvalidJob(f"{name} must be downloaded on this machine, which needs the package huggingface_hub: run `pip install huggingface_hub`") from None
    repo, _, revision = name.removeprefix("hf://").partition("@")
    try:
        folder = Path(snapshot_download(repo, revision=revision or None, allow_patterns=_HUB_FILES))
        _check_complete(repo, folder)
        patterns = _HUB_FILES
        if not any(folder.glob("model*.safetensors")):
            patterns = [*patterns, _PICKLED_WEIGHTS]
            snapshot_download(repo, revision=folder.name, allow_patterns=patterns)
    except (OSError, ValueError) as error:
        raise InvalidJob(f"cannot download {name}: {error}") from error
    for pattern in patterns:  # the cache may hold more
        for file in sorted(folder.rglob(pattern)):
            yield f"hf://{repo}@{folder.name}/{file.relative_to(folder).as_posix()}", file


def _check_complete(repo: str, folder: Path) -> None:
    """Raise an error if the snapshot may lack modules.json only because it comes from a cache that transformers filled."""
    from huggingface_hub import errors, hf_hub_download

    cache, commit = folder.parents[1], folder.name
    signs = [folder / "modules.json", folder / ".gitattributes", cache / "trees" / f"{commit}.json"]
    if any(sign.exists() for sign in (*signs, cache / ".no_exist" / commit / "modules.json")):
        return
    try:
        hf_hub_download(repo, "modules.json", revision=commit)
    except errors.LocalEntryNotFoundError:
        raise OSError(
            "the cached copy of the model may be incomplete, because it lacks modules.json. Connect to the Hugging Face Hub to "
            f"complete it. To use the cached copy anyway, give its folder as the model: {folder}"
        ) from None
    except errors.EntryNotFoundError:
        pass
