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

func startPeer(cmd *exec.Cmd) (*peer, error) {
	cmd.Stderr = os.Stderr
	cmd.Env = append(cmd.Environ(), "TORCHINDUCTOR_COMPILE_THREADS=1", "TRANSFORMERS_VERBOSITY=error", "HF_HUB_DISABLE_PROGRESS_BARS=1")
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

// describePeer prints the version of PyTorch, and fails if python lacks it.
func describePeer(ctx context.Context, w io.Writer, python string) error {
	version, err := exec.CommandContext(ctx, python, "-c", "import torch; print(torch.__version__, end='')").Output()
	if err != nil {
		return fmt.Errorf("%s needs torch, torchvision, transformers and peft; install them, or set -python: %w", python, err)
	}
	_, err = fmt.Fprintf(w, "PyTorch %s.\n", version)
	return err
}
