package cli

import (
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/app/training"
	"github.com/lockstep-ml/lockstep/internal/base/child"
)

// TestMain lets the test binary be the coordinator and the workers that train starts from it, and their children.
func TestMain(m *testing.M) {
	if child.Is() || len(os.Args) > 1 && (os.Args[1] == "coordinator" || os.Args[1] == "worker") {
		os.Exit(Program{}.Main())
	}
	if err := os.Setenv("LOCKSTEP_DATA_CACHE", ""); err != nil { // keeps tests out of the user's cache
		panic(err)
	}
	if err := os.Setenv("LOCKSTEP_CHECKPOINT_DIR", training.NoCheckpoints); err != nil {
		panic(err)
	}
	if err := os.Setenv("LOCKSTEP_HOME", os.DevNull); err != nil { // and away from the cluster that they have joined
		panic(err)
	}
	os.Exit(m.Run())
}
