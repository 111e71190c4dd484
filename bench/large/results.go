//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// results holds the measurements of the command train, by the name of the network.
type results map[string]result

type result struct {
	Conditions     conditions       `json:"conditions"`
	Work           work             `json:"work"`
	Batch          int              `json:"batch"`
	Tokens         int              `json:"tokens,omitempty"` // of all training steps
	MixedByDefault bool             `json:"mixed_by_default,omitempty"`
	OnlyDefault    bool             `json:"only_default,omitempty"` // the other precision was not run
	FirstLoss      float64          `json:"first_loss,omitempty"`   // lockstep's, of the first training step
	Trial          trial            `json:"trial"`
	Runs           map[string][]run `json:"runs"` // by side; one for each pair
}

// byDefault returns the side of lockstep that a user gets with nothing set.
func (r result) byDefault() string {
	if r.MixedByDefault {
		return mixed
	}
	return ours
}

// precision returns the precision of the job with nothing set.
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

// readResults reads earlier measurements, if there are any. They must be of this CPU, because
// the tables average over them.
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
