//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// allocator is the tcmalloc library, which PyTorch's tuning guide recommends. Unlike the default allocator, it does not
// return large tensors to the operating system after each step.
const allocator = "libtcmalloc_minimal.so.4"

// peerEnviron returns the environment for a command that runs PyTorch. It enables Python's bytecode cache, without
// which every job would first compile the libraries.
func peerEnviron(cmd *exec.Cmd) []string {
	return append(cmd.Environ(), "PYTHONDONTWRITEBYTECODE=", "TRANSFORMERS_VERBOSITY=error", "HF_HUB_DISABLE_PROGRESS_BARS=1", "LD_PRELOAD="+allocator)
}

// describePeer prints PyTorch's version and the memory that importing it takes. It fails if a Python library or
// tcmalloc is missing. The imports also load the libraries into the page cache, so that the first job is not at a
// disadvantage.
func describePeer(ctx context.Context, w io.Writer, python string) error {
	script := fmt.Sprintf(`import ctypes, resource, torch
print(f"PyTorch {torch.__version__} with tcmalloc; importing it takes {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6:.0f} MB.")
import peft, safetensors.torch, torchvision, transformers
assert hasattr(ctypes.CDLL(None), "tc_malloc"), "no %s"`, allocator)
	cmd := exec.CommandContext(ctx, python, "-c", script)
	cmd.Env, cmd.Stdout, cmd.Stderr = peerEnviron(cmd), w, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s needs torch, torchvision, transformers, peft and tcmalloc (Debian: libtcmalloc-minimal4); install them, or set -python: %w", python, err)
	}
	return nil
}
