"""Adds the program to the wheel that deploy/wheel.sh builds. Other builds give the Python package alone, and need no Go."""

import os
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# The program is static, so on Linux one wheel serves glibc and musl. Go 1.27 needs macOS 13.
TAGS = {
    "linux/amd64": "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    "linux/arm64": "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    "darwin/amd64": "macosx_13_0_x86_64",
    "darwin/arm64": "macosx_13_0_arm64",
    "windows/amd64": "win_amd64",
    "windows/arm64": "win_arm64",
}


class ProgramHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if not (platform := os.getenv("LOCKSTEP_WHEEL_PLATFORM")):
            return
        if platform not in TAGS:
            raise ValueError(f"there is no wheel for {platform}; expected one of {', '.join(TAGS)}")
        program = "lockstep.exe" if platform.startswith("windows/") else "lockstep"
        build_data.update(tag=f"py3-none-{TAGS[platform]}", pure_python=False, shared_scripts={program: program})
