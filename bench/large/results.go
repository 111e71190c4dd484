//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// results holds the measurements of the subcommand train, by network name.
type results map[string]result

type result struct {
	Conditions     conditions       `json:"conditions"`
	Work           work             `json:"work"`
	Batch          int              `json:"batch"`
	Tokens         int              `json:"tokens,omitempty"` // total over all training steps
	MixedByDefault bool             `json:"mixed_by_default,omitempty"`
	OnlyDefault    bool             `json:"only_default,omitempty"` // OnlyDefault is true if lockstep ran only in its default precision.
	FirstLoss      float64          `json:"first_loss,omitempty"`   // FirstLoss is lockstep's loss in the first training step.
	Trial          trial            `json:"trial"`
	Runs           map[string][]run `json:"runs"` // Runs holds the repeated runs of each program and setting.
}

// byDefault returns the key in r.Runs for lockstep in the precision that it chooses by default.
func (r result) byDefault() string {
	if r.MixedByDefault {
		return mixed
	}
	return ours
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
