"""Writes the files of this folder with NumPy, PyTorch and safetensors: python make.py.

Each holds the same six records. arrays_test.go states their values.
"""

from pathlib import Path

import numpy as np
import torch
from safetensors.torch import save_file

HERE = Path(__file__).parent
DTYPES = ["u1", "u2", "u4", "u8", "i1", "i2", "i4", "i8", "f2", "f4", "f8"]


def main() -> None:
    x = np.arange(6 * 24).reshape(6, 2, 3, 4)
    tags: np.ndarray = np.arange(6 * 3).reshape(6, 3) % 4
    tags[:, 2] = -100
    arrays = {"x": x.astype("f4") / 4, "ids": np.arange(6 * 3).reshape(6, 3) * 20, "flag": np.arange(6) % 2 == 1, "tags": tags, "label": np.arange(6) % 2}
    np.savez(HERE / "stored.npz", allow_pickle=True, names=np.array(list("abcdef")), **arrays)
    np.savez_compressed(HERE / "compressed.npz", allow_pickle=True, **arrays)
    fortran = {name: np.asfortranarray(a.astype(a.dtype.newbyteorder(">"))) for name, a in arrays.items()}
    np.savez_compressed(HERE / "fortran.npz", allow_pickle=True, **fortran)
    (HERE / "folder").mkdir(exist_ok=True)
    for name, a in (arrays | {"x": fortran["x"]}).items():
        np.save(HERE / "folder" / name, a)
    save_file({name: torch.from_numpy(a) for name, a in arrays.items()}, HERE / "plain.safetensors")

    def values(dtype: str) -> np.ndarray:
        return np.array({"u": [0, 1, 200], "i": [0, 1, -100], "f": [0, 1.5, -100]}[dtype[0]], dtype)

    types = {d: values(d) for d in DTYPES}
    np.savez_compressed(HERE / "types.npz", allow_pickle=True, **types, **{d + "_big": a.astype(">" + d) for d, a in types.items()})
    save_file({d: torch.from_numpy(a) for d, a in types.items()} | {"f_brain": torch.tensor(values("f4")).bfloat16()}, HERE / "types.safetensors")


if __name__ == "__main__":
    main()
