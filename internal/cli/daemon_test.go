package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
)

// TestMain lets the test binary be the coordinator and the workers that train starts from it, and their children.
func TestMain(m *testing.M) {
	filekind.Register(toyFormat())
	if child.Is() || len(os.Args) > 1 && slices.Contains([]string{"coordinator", "worker", "help"}, os.Args[1]) {
		os.Exit(Program{}.Main())
	}
	cobra.EnableCommandSorting = false // as in Program.Main
	tier.RelaxGC()
	dir, err := os.MkdirTemp("", "lockstep-cli-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	// These keep tests out of the user's caches and runs, and away from the cluster that they have joined.
	for name, value := range map[string]string{"LOCKSTEP_DATA_CACHE": "", "LOCKSTEP_CHECKPOINT_DIR": training.NoCheckpoints, "LOCKSTEP_HOME": os.DevNull,
		"LOCKSTEP_RUNS": filepath.Join(dir, "runs")} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	m.Run()
}
