package daemon

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// newHome gives the test its own LOCKSTEP_HOME, and returns the folder of the default data directories.
func newHome(t *testing.T) string {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	dir, err := nodesDir()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// place holds the settings in which the workers of one machine must differ.
type place struct{ ID, Dir, Listen string }

// takePlace returns the place of a worker on the machine lab, without running it.
func takePlace(t *testing.T, env map[string]string, args ...string) (p place, release func()) {
	w := &workerNode{}
	release = func() {}
	cmd := &cobra.Command{Use: "worker", RunE: func(cmd *cobra.Command, _ []string) error {
		free, err := w.useDefaultDir(cmd.Flags())
		if err == nil {
			release = sync.OnceFunc(free)
		}
		return err
	}}
	w.addFlags(cmd.Flags())
	w.conf.ID = "lab"
	config.Bind(CompleteAddresses(cmd), func(name string) (string, bool) {
		value, ok := env[name]
		return value, ok
	})

	cmd.SetArgs(append([]string{}, args...))
	if err := cmd.Execute(); err != nil {
		t.Error(err)
	}
	t.Cleanup(release)
	return place{w.conf.ID, w.conf.DataDir, w.conf.Listen}, release
}

func TestNamedSettingsOfAWorkerKeepTheirMeaning(t *testing.T) {
	const usual, free = "127.0.0.1:7500", "127.0.0.1:0"
	parent := newHome(t)
	first := filepath.Join(parent, "worker1")
	for settings, want := range map[string]place{
		"":                              {"lab-w1", first, free},
		"threads=1":                     {"lab-w1", first, free},
		"data-dir=d":                    {"lab", "d", usual},
		"data-dir=d id=a":               {"a", "d", usual},
		"data-dir=d listen=127.0.0.1:9": {"lab", "d", "127.0.0.1:9"},
		"data-dir=":                     {"lab", "", usual}, // which is refused, as is the next
		"token=t":                       {"lab", "", usual},
		"id=a":                          {"a", filepath.Join(parent, "worker-a"), free},
		"id=1":                          {"1", filepath.Join(parent, "worker-1"), free},
		"id=/../a":                      {"/../a", filepath.Join(parent, "worker-%2F..%2Fa"), free},
		"listen=" + usual:               {"lab-w1", first, usual},
		"listen=127.0.0.2":              {"lab-w1", first, "127.0.0.2:7500"},
		"advertise=localhost":           {"lab-w1", first, usual},
		"id=a listen=127.0.0.1:9":       {"a", filepath.Join(parent, "worker-a"), "127.0.0.1:9"},
	} {
		var args []string
		var lines string
		env, file := map[string]string{}, filepath.Join(t.TempDir(), "worker.yaml")
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			args = append(args, "--"+setting)
			env[config.Env(name)] = value
			lines += fmt.Sprintf("%s: %q\n", name, value)
		}
		if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
			t.Fatal(err)
		}

		check := func(env map[string]string, args ...string) {
			got, release := takePlace(t, env, args...)
			release()
			if got != want {
				t.Errorf("%q as %v %v: got %+v, want %+v", settings, env, args, got, want)
			}
		}
		check(nil, args...)
		check(env)
		check(nil, "--config", file)
	}
}

func TestWorkersTakeTheLowestFreeNumber(t *testing.T) {
	parent := newHome(t)
	numbered := func(n int) place {
		return place{fmt.Sprintf("lab-w%d", n), filepath.Join(parent, fmt.Sprintf("worker%d", n)), "127.0.0.1:0"}
	}

	// All start at once.
	var started sync.WaitGroup
	var stop sync.Map
	got, want := make([]place, 8), make([]place, 8)
	for i := range got {
		want[i] = numbered(i + 1)
		started.Go(func() {
			p, release := takePlace(t, nil)
			got[i] = p
			stop.Store(p, release)
		})
	}
	started.Wait()
	slices.SortFunc(got, func(a, b place) int { return strings.Compare(a.ID, b.ID) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatal(diff)
	}

	// Three stop, and a worker with --data-dir takes one of their directories.
	for _, n := range []int{6, 2, 3} {
		release, _ := stop.Load(numbered(n))
		release.(func())()
	}
	lock, err := LockWorker(numbered(3).Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for _, n := range []int{2, 6, 9} {
		if got, _ := takePlace(t, nil); got != numbered(n) {
			t.Errorf("got %+v, want %+v", got, numbered(n))
		}
	}
}

func TestAHomeThatCannotBeWrittenNamesTheRemedy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("LOCKSTEP_HOME", file)

	_, err := nodesDir()
	if text := fmt.Sprint(err); !strings.Contains(text, "--data-dir") || !strings.Contains(text, "LOCKSTEP_HOME") {
		t.Error(err)
	}
}

func TestAMemberOfAGroupNeedsItsDirectory(t *testing.T) {
	nodes := newHome(t)
	for _, flag := range []string{"--peers=c1=127.0.0.1:0", "--join", "--forget-others"} {
		cmd := Coordinator(nn.Kinds{})
		cmd.SetArgs([]string{flag, "--listen=127.0.0.1:0"})
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)

		if err := cmd.ExecuteContext(t.Context()); !strings.Contains(fmt.Sprint(err), "--data-dir is missing") {
			t.Errorf("%s: %v", flag, err)
		}
	}

	if created, _ := os.ReadDir(nodes); len(created) > 0 {
		t.Errorf("it has created %v", created)
	}
}
