package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The program reads the files that the demo's job makes. Here it gets an untrained one;
// internal/testing/e2e runs it on that of the demo.
func TestRun(t *testing.T) {
	text, err := os.ReadFile("../digits/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode("job.yaml", text, nil)
	if err != nil {
		t.Fatal(err)
	}
	data := &shard.Manifest{Input: shard.Input{Shape: []int{1, 28, 28}, Target: shard.Target{Kind: shard.Class, Classes: 10}},
		Fit: shard.Fit{Columns: []shard.Column{{Name: "grey", Type: "number", Scale: 255}}}}
	m, err := model.New(model.Parts{Job: spec, Data: data}, model.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var file bytes.Buffer
	if err := m.WriteSafetensors(&file); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "digits.safetensors")
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := run(&out, path); err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(out.Bytes(), []byte(" %\n")); n != 10 {
		t.Errorf("%d probabilities:\n%s", n, &out)
	}
	if err := run(&out, "none.safetensors"); err == nil {
		t.Error("opened a file that is not there")
	}
}
