package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
)

// Options.Kinds reaches the coordinator and the workers in this process, and the model.
func TestKindsInThisProcess(t *testing.T) {
	j := lockstep.Job{File: "../../../examples/digits/job.yaml", Set: []string{"steps=2", "model=[flatten, dense: 8, prelu, dense: 10]"}}
	file, o := filepath.Join(t.TempDir(), "m.safetensors"), lockstep.Options{Kinds: kinds()}
	if _, err := lockstep.Train(t.Context(), j, file, lockstep.Options{}); err == nil || !strings.Contains(err.Error(), "prelu") {
		t.Errorf("without the kinds: %v", err)
	}
	if _, err := lockstep.Train(t.Context(), j, file, o); err != nil {
		t.Fatal(err)
	}
	m, err := lockstep.Open(file, o)
	if err != nil {
		t.Fatal(err)
	}
	m.Close()
}
