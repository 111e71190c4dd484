package e2e

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// Each training of testdata/interrupted/record.sh ends with the tensors that its release gave without an interruption,
// and from 0.7 on with the same file.
func TestTrainingsOfEarlierReleasesContinue(t *testing.T) {
	tier.From(t, tier.CI)
	for commit, sameFile := range map[string]bool{"3f1003a": false, "a4b5eab": false, "1c41e24": true, "adcd27d": true, "c14f758": true, "14712e2": true, "7d40e9a": true} {
		s := unpackInterrupted(t, commit)
		for _, dir := range glob(t, s.path("interrupted/*")) {
			t.Run(commit+"/"+filepath.Base(dir), func(t *testing.T) {
				t.Parallel()
				out := filepath.Join(dir, "got.safetensors")
				args := append(strings.Fields(readFile(t, filepath.Join(dir, "command"))), "--runs", filepath.Join(dir, "runs"), "--json", "--out", out)

				s.repeat(t, append(args, "--unfinished"))
				unfinished := onlyTensors(t, out)
				if result := s.repeat(t, args); !strings.Contains(result, `"continued_from"`) {
					t.Fatalf("it started from the beginning: %s", result)
				}

				want := onlyTensors(t, filepath.Join(dir, "want.safetensors"))
				if differences := onlyTensors(t, out).Differences(want); len(differences) > 0 {
					t.Error(differences)
				}
				if sameFile && readFile(t, out) != readFile(t, filepath.Join(dir, "want.safetensors")) {
					t.Error("the model file differs from that of the release")
				}
				if len(unfinished.Weights) != len(want.Weights) {
					t.Errorf("the unfinished model has %d tensors, want %d", len(unfinished.Weights), len(want.Weights))
				}
			})
		}
	}
}

func TestModelsOfEarlierReleasesAreVerified(t *testing.T) {
	tier.From(t, tier.CI)
	s := unpackInterrupted(t, "a4b5eab")
	changed := []byte(readFile(t, s.path("parquet.safetensors")))
	changed[len(changed)-4] ^= 1
	if err := os.WriteFile(s.path("changed.safetensors"), changed, 0o644); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		in          stored
		model, data string
		exit        int
	}{
		{s, "parquet.safetensors", "typed.parquet", 0},
		{s, "interrupted/images/want.safetensors", "images", 0}, // muon has another default rate now
		{s, "changed.safetensors", "typed.parquet", 1},
		{unpackModels(t, "0ec33f1"), "auto.safetensors", "parcels.csv", 3},
	} {
		cmd := exec.CommandContext(t.Context(), program("lockstep"), "verify", c.model, "--set", "data.train="+c.data, "--workers", "1", "--json")
		cmd.Dir = c.in.dir
		out, exit := cmd.Output()

		var got struct {
			Verified, Undecided bool
			Compared            string
			Reasons             []string
		}
		if err := json.Unmarshal(out, &got); err != nil || cmd.ProcessState.ExitCode() != c.exit {
			t.Fatalf("%s: %v, want the exit code %d\n%s", c.model, exit, c.exit, out)
		}
		if got.Compared != "tensors" || got.Verified != (c.exit == 0) || got.Undecided != (c.exit == 3) || got.Undecided != (got.Reasons != nil) {
			t.Errorf("%s: %s", c.model, out)
		}
	}
}

func unpackInterrupted(t *testing.T, commit string) stored {
	s := unpackModels(t, commit)
	archive, err := zip.OpenReader("testdata/interrupted/" + commit + ".zip")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.CopyFS(s.dir, archive), archive.Close()); err != nil {
		t.Fatal(err)
	}

	for _, record := range glob(t, s.path("interrupted/*/kept/*/training.json")) {
		if err := os.WriteFile(record, []byte(strings.ReplaceAll(readFile(t, record), "WORK", s.dir)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func onlyTensors(t *testing.T, path string) *model.File {
	t.Helper()
	file, err := model.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return &model.File{Weights: file.Weights}
}
