//go:build linux

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
)

// results holds the measurements of the subcommand train, by network name.
type results map[string]result

type result struct {
	Conditions     conditions       `json:"conditions"`
	Work           work             `json:"work"`
	Batch          int              `json:"batch"`
	Tokens         int              `json:"tokens,omitempty"` // total over all training steps
	MixedByDefault bool             `json:"mixed_by_default,omitempty"`
	FirstLoss      float64          `json:"first_loss,omitempty"` // FirstLoss is lockstep's loss in the first training step.
	Trial          trial            `json:"trial"`
	Runs           map[string][]run `json:"runs"` // Runs holds the repeated runs of each program and setting.
	// CompileFailure tells why there is no run with torch.compile, if that was tried.
	CompileFailure string `json:"compile_failure,omitempty"`
}

// byDefault returns the key in r.Runs for lockstep in the precision that it chooses by default.
func (r result) byDefault() string {
	if r.MixedByDefault {
		return mixed
	}
	return ours
}

// eagerPeer returns the key in r.Runs for PyTorch in the setting that was fastest in the trial.
func (r result) eagerPeer() string {
	_, overall := r.Trial.fastest()
	return overall.side().name
}

// opponents returns the keys in r.Runs of the PyTorch settings with the fastest whole job and with the fastest steps.
// They may differ, because torch.compile can speed up the steps and still lose more time by compiling.
func (r result) opponents() (job, steps string) {
	peers := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Runs)), func(side string) bool { return !isPeer(side) })
	by := func(of func(run) float64) func(a, b string) int {
		return func(a, b string) int { return cmp.Compare(r.median(a, of), r.median(b, of)) }
	}
	return slices.MinFunc(peers, by(seconds)), slices.MaxFunc(peers, by(stepRate))
}

// precision returns the precision that lockstep chooses for the job by default.
func (r result) precision() string {
	if r.MixedByDefault {
		return "mixed"
	}
	return "float32"
}

type conditions struct {
	CPU     string `json:"cpu"`
	Date    string `json:"date"`
	Commit  string `json:"commit"`
	Command string `json:"command"`
}

// readResults reads earlier measurements from path, if the file exists. They must come from the given CPU, because the
// tables average over old and new results.
func readResults(path, cpu string) (results, error) {
	all := results{}
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return all, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	for _, r := range all {
		if r.Conditions.CPU != cpu {
			return nil, fmt.Errorf("%s is of another machine (%s); delete it, or name another file with -results", path, r.Conditions.CPU)
		}
	}
	return all, nil
}

// write saves the measurements, unless path is empty.
func (all results) write(path string) error {
	if path == "" {
		return nil
	}
	text, err := json.MarshalIndent(all, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
