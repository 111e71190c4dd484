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
)

// peer is a running Python script that answers each line of its input with a line of JSON.
type peer struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	answers *json.Decoder
}

// allocator is tcmalloc, which PyTorch's tuning guide recommends: it does not return large tensors to the system after each step.
const allocator = "libtcmalloc_minimal.so.4"

func startPeer(cmd *exec.Cmd) (*peer, error) {
	cmd.Stderr = os.Stderr
	cmd.Env = append(cmd.Environ(), "TORCHINDUCTOR_COMPILE_THREADS=1", "TRANSFORMERS_VERBOSITY=error", "HF_HUB_DISABLE_PROGRESS_BARS=1", "LD_PRELOAD="+allocator)
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &peer{cmd, in, json.NewDecoder(out)}, cmd.Start()
}

// rate has all peers take steps together, and returns the records per second of the first.
func rate(steps int, peers ...*peer) (float64, error) {
	for _, p := range peers {
		if _, err := fmt.Fprintln(p.in, steps); err != nil {
			return 0, err
		}
	}
	answers := make([]struct{ Records, Seconds float64 }, len(peers))
	for i, p := range peers {
		if err := p.answers.Decode(&answers[i]); err != nil {
			return 0, fmt.Errorf("%s: %w", p.cmd, err)
		}
	}
	return answers[0].Records / answers[0].Seconds, nil
}

func (p *peer) close() error { return errors.Join(p.in.Close(), p.cmd.Wait()) }

// describePeer prints the version of PyTorch and its size in memory. It fails if PyTorch or tcmalloc is missing.
func describePeer(ctx context.Context, w io.Writer, python string) error {
	script := fmt.Sprintf(`import ctypes, resource, torch
print(f"PyTorch {torch.__version__} with tcmalloc; importing it takes {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6:.0f} MB.")
assert hasattr(ctypes.CDLL(None), "tc_malloc"), "no %s"`, allocator)
	cmd := exec.CommandContext(ctx, python, "-c", script)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Environ(), "LD_PRELOAD="+allocator), w, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s needs torch, torchvision, transformers, peft and tcmalloc (Debian: libtcmalloc-minimal4); install them, or set -python: %w", python, err)
	}
	return nil
}
