//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

// peerEnviron returns the environment for a command that runs PyTorch on the CPU.
//
// By default, the C library returns large tensors to the operating system after each step, which slows PyTorch down a
// lot. PyTorch's tuning guide therefore recommends tcmalloc. Where that is missing, the two MALLOC variables make the C
// library keep its memory too.
func peerEnviron(cmd *exec.Cmd) []string {
	return append(cmd.Environ(), "LD_PRELOAD=libtcmalloc_minimal.so.4", "MALLOC_MMAP_MAX_=0", "MALLOC_TRIM_THRESHOLD_=100000000000",
		"CUDA_VISIBLE_DEVICES=", "TRANSFORMERS_VERBOSITY=error", "HF_HUB_DISABLE_PROGRESS_BARS=1",
		"PYTHONDONTWRITEBYTECODE=") // Without Python's bytecode cache, every job would first compile the libraries.
}

// peerCommand returns the command that runs peer.py with the given arguments. python is the interpreter, which may be
// preceded by a program that starts it, such as taskset.
func peerCommand(ctx context.Context, python []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, python[0], slices.Concat(python[1:], []string{"bench/large/peer.py"}, args)...)
	cmd.Env = append(peerEnviron(cmd), "HF_HUB_OFFLINE=1")
	return cmd
}

// describePeer prints PyTorch's version, its allocator, and the memory that importing it takes. It fails if a Python
// library is missing. The imports also load the libraries into the page cache, so that the first job is not at a
// disadvantage.
func describePeer(ctx context.Context, w io.Writer, python string) error {
	const script = `import ctypes, resource, torch
imported = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6
import peft, safetensors.torch, torchvision, transformers
allocator = "tcmalloc" if hasattr(ctypes.CDLL(None), "tc_malloc") else "the C library's allocator"
print(f"PyTorch {torch.__version__} with {allocator}; importing it takes {imported:.0f} MB.")`
	cmd := exec.CommandContext(ctx, python, "-c", script)
	cmd.Env, cmd.Stdout, cmd.Stderr = peerEnviron(cmd), w, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s needs torch, torchvision, transformers and peft; install them, or set -python: %w", python, err)
	}
	return nil
}

// residentPeer is a process of peer.py that runs one job after another. Importing PyTorch takes longer than a few steps
// on a server, so benchmarks that time only steps do it once.
type residentPeer struct {
	cmd     *exec.Cmd
	jobs    io.WriteCloser
	reports *json.Decoder
}

// startPeer starts a resident peer. It takes python as peerCommand does, and further environment variables.
func startPeer(ctx context.Context, python []string, env ...string) (*residentPeer, error) {
	cmd := peerCommand(ctx, python)
	cmd.Env, cmd.Stderr = append(cmd.Env, env...), os.Stderr
	jobs, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	reports, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &residentPeer{cmd, jobs, json.NewDecoder(reports)}, cmd.Start()
}

// run runs one job, and decodes its report.
func (p *residentPeer) run(args []string, report any) error {
	err := json.NewEncoder(p.jobs).Encode(args)
	if err == nil {
		err = p.reports.Decode(report)
	}
	if err != nil {
		return fmt.Errorf("PyTorch has failed to run the job %v; see its messages above: %w", args, err)
	}
	return nil
}

// close ends the process.
func (p *residentPeer) close() {
	_ = errors.Join(p.cmd.Process.Kill(), p.cmd.Wait()) // The process has no results left, so it does not matter how it ends.
}
