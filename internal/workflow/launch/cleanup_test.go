package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The test in this file runs the code of cleanup.go on real folders. It trains nothing, but writes the files that a
// coordinator would leave, and remembers in a simple model what each folder holds.

// finished is the progress of a training that has delivered its model. Checkpoints are at the steps below it.
const finished = 4

// training identifies what a job trains.
type training struct {
	name      string
	seed      int
	callbacks bool
}

// outcome records the progress that one launch has saved for one training.
type outcome struct {
	training
	steps   int
	phase   cluster.Phase
	deleted bool // The user or a command has deleted the job.
}

func (o outcome) isSaved() bool { return o.steps > 0 && !o.deleted }

// modelLaunch is a launch whose folder exists.
type modelLaunch struct {
	*first
	point    int // point is the value of the variable in which the points of a sweep differ.
	outcomes []outcome
	running  bool
	failed   bool // The command has not reached its end.
}

func (l *modelLaunch) file(name string) string {
	return filepath.Join(l.state.path, coordinatorDir, "sent", "files", name)
}

// replaces is the model of the invariant. It reports whether l has come as far as another launch's outcome.
func (l *modelLaunch) replaces(other *modelLaunch, theirs outcome) bool {
	// Callbacks may read the command line and the variables.
	if theirs.callbacks && (l.Command[0] != other.Command[0] || l.point != other.point) {
		return false
	}
	return slices.ContainsFunc(l.outcomes, func(own outcome) bool {
		lasts := l.failed || own.steps == finished // A launch that succeeds deletes its own checkpoints.
		return own.training == theirs.training && (own.deleted || lasts) && own.steps >= theirs.steps
	})
}

// sweep is a folder with launches.
type sweep struct {
	*testing.T
	*rand.Rand
	dir      string
	launches []*modelLaunch
	history  []string
}

func (s *sweep) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatalf("%v, after\n%s", err, strings.Join(s.history, "\n"))
	}
}

// want checks whether a path exists. A leftover is reported only once and does not end the test, so that it cannot hide a
// loss in a later sequence.
func (s *sweep) want(path string, exists bool) {
	s.Helper()
	if _, err := os.Stat(path); exists {
		s.must(err)
	} else if err == nil && !s.Failed() {
		s.Errorf("%s is left behind, after\n%s", path, strings.Join(s.history, "\n"))
	}
}

// start begins a launch. Its script has a stage of its own between two stages that all points share.
func (s *sweep) start() {
	l := &modelLaunch{point: s.IntN(2), running: true}
	s.must(os.Setenv("POINT", fmt.Sprint(l.point)))
	config := Config{Dir: s.dir, Command: []string{fmt.Sprint("script", s.IntN(4)/3)}, Task: launchenv.Task{Job: fmt.Sprint(" on host", s.IntN(2))}}
	l.first = &first{Config: config, log: newLog(io.Discard)}

	l.removeDataCopies()
	for _, other := range s.launches {
		s.want(other.file("upload"), other.running)
	}
	s.wantSavedFiles()

	l.state = mustCreateState(s.T, config)
	for _, t := range []training{{"first", 0, false}, {"own", l.point, false}, {"last", 0, s.IntN(4) == 0}} {
		if !l.failed && s.IntN(4) > 0 {
			s.train(l, t)
		}
	}
	l.failed = l.failed || s.IntN(2) == 0
	s.publish(l)
	s.launches = append(s.launches, l)
	s.history = append(s.history, fmt.Sprintf("start %s, point %d: %+v", filepath.Base(l.state.path), l.point, l.outcomes))
}

// train adds a job to a launch. The job may come less far than an earlier one, as it does with --fresh.
func (s *sweep) train(l *modelLaunch, t training) {
	o := outcome{training: t, steps: finished, phase: cluster.Succeeded, deleted: s.IntN(10) == 0}
	if s.IntN(2) == 0 {
		o.steps, o.phase = s.IntN(finished), []cluster.Phase{cluster.Running, cluster.Cancelled, cluster.Failed}[s.IntN(3)]
		l.failed = o.phase == cluster.Running || s.IntN(4) > 0 // A script may tolerate a failure.
	}
	l.outcomes = append(l.outcomes, o)
}

// publish writes the files of a launch's coordinator.
func (s *sweep) publish(l *modelLaunch) {
	s.must(os.MkdirAll(l.file(""), 0o700))
	s.must(os.WriteFile(l.file("upload"), nil, 0o600))

	var jobs []*cluster.Job
	var deleted []byte
	for i, o := range l.outcomes {
		j := &cluster.Job{
			ID: fmt.Sprint(o.name, "-", i+1), Number: uint64(i + 1), Name: o.name, Spec: fmt.Append(nil, "seed: ", o.seed),
			Supervised: o.callbacks, Phase: o.phase, Epochs: 1, StepsPerEpoch: finished,
		}
		if o.steps == finished {
			j.Model, j.Call.Collected = cluster.Blob{SHA256: o.name, Size: 1}, s.IntN(4) > 0
		} else if o.steps > 0 {
			j.Checkpoints = []cluster.Checkpoint{{Cursor: cluster.Cursor{Step: int64(o.steps)}, SHA256: o.name, Stored: true}}
		}
		if o.deleted {
			deleted = fmt.Appendf(deleted, "%s/%t %d\n", j.Identity(), j.Supervised, j.SavedSteps())
			continue
		}
		if o.isSaved() {
			s.must(os.WriteFile(l.file(o.name), nil, 0o600))
		}
		jobs = append(jobs, j)
	}

	text, err := json.Marshal(map[string]any{"v": 1, "log_version": 8, "jobs": jobs})
	dataDir := filepath.Join(l.state.path, coordinatorDir)
	s.must(errors.Join(err, os.WriteFile(filepath.Join(dataDir, "jobs.json"), text, 0o600)))
	if deleted != nil {
		s.must(os.WriteFile(filepath.Join(dataDir, "deleted-jobs"), deleted, 0o600))
	}
}

// end ends or kills a launch, and compares the folders with the model.
func (s *sweep) end(l *modelLaunch) {
	l.running = false
	if s.IntN(6) == 0 {
		s.history = append(s.history, "kill "+filepath.Base(l.state.path))
		s.must(l.state.lease.Close())
		return
	}
	s.history = append(s.history, fmt.Sprintf("end %s, failed: %t", filepath.Base(l.state.path), l.failed))
	s.must(os.Setenv("POINT", fmt.Sprint(l.point)))
	l.closeState(l.failed, !l.failed)

	s.launches = slices.DeleteFunc(s.launches, func(other *modelLaunch) bool {
		_, err := os.Stat(other.state.path)
		ahead := slices.IndexFunc(other.outcomes, func(o outcome) bool { return o.isSaved() && !l.replaces(other, o) })
		switch {
		case other == l:
			s.want(l.state.path, l.failed)
		case ahead >= 0 && err != nil:
			s.must(fmt.Errorf("%+v is lost: %w", other.outcomes[ahead], err))
		case other.running || ahead >= 0:
			s.want(other.state.path, true)
		case slices.ContainsFunc(other.outcomes, outcome.isSaved):
			s.want(other.state.path, false) // Folders must not pile up either.
		}
		return err != nil
	})
	s.wantSavedFiles()
}

func (s *sweep) wantSavedFiles() {
	for _, l := range s.launches {
		for _, o := range l.outcomes {
			if o.isSaved() {
				s.want(l.file(o.name), true)
			}
		}
	}
}

func TestLaunchesDeleteOnlyWhatTheyHaveReached(t *testing.T) {
	// Most of the time would go into the disk, and into hashing the environment. Setenv restores each variable later.
	dir := t.TempDir()
	if inMemory, err := os.MkdirTemp("/dev/shm", "launches"); err == nil {
		dir = inMemory
		defer os.RemoveAll(dir)
	}
	for _, variable := range append(os.Environ(), "POINT=") {
		if name, _, _ := strings.Cut(variable, "="); name != "" && name != "LOCKSTEP_TIER" {
			t.Setenv(name, "")
			_ = os.Unsetenv(name)
		}
	}

	t.Setenv("TMPDIR", dir)

	for seed := range tier.Pick(60, 2000) {
		s := &sweep{T: t, Rand: rand.New(rand.NewPCG(uint64(seed), 0)), dir: filepath.Join(dir, fmt.Sprint("seed", seed))}
		s.must(os.Mkdir(s.dir, 0o700))

		// Most launches end before the next one starts, but some run side by side.
		for remaining := 5; remaining > 0; remaining-- {
			s.start()
			for _, l := range slices.Clone(s.launches) {
				if l.running && (remaining == 1 || s.IntN(4) > 0) {
					s.end(l)
				}
			}
		}
		s.must(os.RemoveAll(s.dir))
	}
}
