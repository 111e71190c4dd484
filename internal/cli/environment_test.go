package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// LOCKSTEP_ISA chooses the kernels of commands that have no flag for it.
func TestKernelsFromTheEnvironment(t *testing.T) {
	_, job, model := untrained(t)
	t.Setenv("LOCKSTEP_ISA", "nonesuch")
	if _, err := typed(t, "eval", model, "--job", job); err == nil || !strings.Contains(err.Error(), "nonesuch") {
		t.Errorf("LOCKSTEP_ISA=nonesuch gives the error %v", err)
	}
}

// A variable that one command takes for a number must not be a list or a folder for another.
func TestVariablesHaveOneMeaning(t *testing.T) {
	types, used := map[string]string{}, map[string]string{}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags() // also merges the flags of the parent commands
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			name, kind := config.Env(config.Setting(f)), strings.TrimSuffix(strings.TrimPrefix(f.Value.Type(), "u"), "64")
			if before, ok := types[name]; ok && before != kind {
				t.Errorf("%s is %s for %q and %s for %q: rename one with config.Rename", name, before, used[name], kind, cmd.CommandPath())
			}
			types[name], used[name] = kind, cmd.CommandPath()
		})
		for _, below := range cmd.Commands() {
			visit(below)
		}
	}
	visit(Program{}.root())
}

// For `lockstep tune`, LOCKSTEP_LR=1 and "lr: 1" turn on the search for the learning rate. They are not a rate of 1.
func TestSwitchOfTuneIsNoLearningRate(t *testing.T) {
	t.Chdir(t.TempDir())
	helpOf(t, "example", "digits")
	validate := []string{"validate", "examples/digits/job.yaml", "--resolved"}
	want := helpOf(t, validate...)

	t.Setenv("LOCKSTEP_LR", "1")
	write(t, "config.yaml", "lr: 1\n")
	if got := helpOf(t, append(validate, "--config", "config.yaml")...); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Commands leave the number of threads to the engine, which knows the limits of a container.
func TestThreadsAreLeftToTheEngine(t *testing.T) {
	root := Program{}.root()
	for _, name := range []string{"eval", "predict", "explain", "generate"} {
		cmd, _, err := root.Find([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		if got := cmd.Flags().Lookup("threads").DefValue; got != "0" {
			t.Errorf("%s starts %s threads on any machine", name, got)
		}
	}
}

// Variables for a cluster and for containers do not stop commands that have other flags of those names.
func TestVariablesForOthersAreIgnored(t *testing.T) {
	t.Setenv("LOCKSTEP_COORDINATORS", "127.0.0.1:7400,127.0.0.1:7401")
	t.Setenv("LOCKSTEP_DATA", "/data/sets")
	_, job, model := untrained(t)
	for _, args := range [][]string{{"train", "absent.yaml"}, {"eval", model, "--job", job}} {
		if _, err := typed(t, args...); err != nil && strings.Contains(err.Error(), "LOCKSTEP_") {
			t.Errorf("%v: %v", args, err)
		}
	}
	t.Setenv("LOCKSTEP_COORDINATORS", "2") // as in the first version
	if _, err := typed(t, "up"); err == nil || !strings.Contains(err.Error(), "must be odd") {
		t.Errorf("two coordinators: %v", err)
	}
}
