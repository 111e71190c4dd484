//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
)

// setting is a way in which PyTorch computes. peer_settings.py defines them.
type setting string

const bfloat16 setting = "bfloat16"

func (s setting) flag() string { return "--setting=" + string(s) }

// String returns the name of s in the results.
func (s setting) String() string {
	switch s {
	case "oneDNN":
		return "float32, oneDNN"
	case bfloat16:
		return "bfloat16 autocast"
	}
	return "float32, default BLAS"
}

// trial holds the seconds of a forward and backward pass of PyTorch, for each setting that this CPU supports.
type trial map[setting]float64

// runTrial tries the settings on a few batches of t. Its time is not part of any result.
func (s *setup) runTrial(ctx context.Context, t task, threads int) (seconds trial, err error) {
	cmd := exec.CommandContext(ctx, s.python, t.peerArgs(threads, "--trial")...)
	cmd.Env = append(peerEnviron(cmd), "HF_HUB_OFFLINE=1")
	if _, err := measure(cmd, &seconds); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "%s, seconds per pass in PyTorch: %v\n", t.name, seconds)
	return seconds, nil
}

// fastest returns the fastest setting that computes in float32, and the fastest of all.
func (t trial) fastest() (inFloat32, overall setting) {
	order := slices.SortedFunc(maps.Keys(t), func(a, b setting) int { return cmp.Compare(t[a], t[b]) })
	if len(order) == 0 { // results that were measured without a trial
		return "default", "default"
	}
	if order[0] == bfloat16 {
		return order[1], bfloat16
	}
	return order[0], order[0]
}
