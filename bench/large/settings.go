//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
)

// setting selects PyTorch's precision and math library. peer_settings.py defines the settings.
type setting string

const bfloat16 setting = "bfloat16"

func (s setting) flag() string { return "--setting=" + string(s) }

// side returns the contestant that runs eager PyTorch in this setting.
func (s setting) side() side {
	if s == bfloat16 {
		return side{name: s.String(), args: []string{s.flag()}}
	}
	return side{name: theirs, args: []string{s.flag()}}
}

// String returns the setting's label in the result tables.
func (s setting) String() string {
	switch s {
	case "oneDNN":
		return "float32, oneDNN"
	case bfloat16:
		return "bfloat16 autocast"
	}
	return "float32, default BLAS"
}

// trial maps each PyTorch setting that this CPU supports to its time for one forward and backward pass, in seconds.
type trial map[setting]float64

// runTrial times each PyTorch setting on a few batches of the task. The trial does not count toward any reported time.
func (s *setup) runTrial(ctx context.Context, t task, threads int) (seconds trial, err error) {
	cmd := peerCommand(ctx, []string{s.python}, t.peerArgs(threads, "--trial")...)
	if _, err := measure(cmd, &seconds); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "%s, seconds per pass in PyTorch: %v\n", t.name, seconds)
	return seconds, nil
}

// fastest returns the fastest setting that computes in float32, and the fastest of all.
func (t trial) fastest() (inFloat32, overall setting) {
	order := slices.SortedFunc(maps.Keys(t), func(a, b setting) int { return cmp.Compare(t[a], t[b]) })
	if len(order) == 0 { // The results were measured without trying out PyTorch's settings.
		return "default", "default"
	}
	if order[0] == bfloat16 {
		return order[1], bfloat16
	}
	return order[0], order[0]
}
