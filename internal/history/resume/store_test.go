package resume

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) (Store, *strings.Builder) {
	said := new(strings.Builder)
	return Store{Dir: t.TempDir(), Say: func(text string) { said.WriteString(text + "\n") }}, said
}

func save(t *testing.T, in *Training, worker, key string, step int) string {
	t.Helper()
	e, err := checkpoint.Save(filepath.Join(in.Workers(), worker), key, &checkpoint.State{Cursor: checkpoint.Cursor{Step: step}})
	must(t, err)
	return e.Path
}

// killed returns a training whose owner was killed after step 5.
func killed(t *testing.T, s Store, job Job) *Training {
	t.Helper()
	k, err := s.Create("toy", job)
	must(t, err)
	k.StepsPerEpoch, k.Steps = 100, 100
	save(t, k, "w1", "toy-1.abc", 5)
	must(t, errors.Join(k.Save(), k.Release()))
	return k
}

func stepOf(t *testing.T, s Store, job Job) int64 {
	t.Helper()
	found, err := s.Find(t.Context(), job)
	if must(t, err); found == nil {
		return 0
	}
	must(t, found.Close())
	return found.Step()
}

func TestTheNewestIntactCheckpointCounts(t *testing.T) {
	s, said := newStore(t)
	k := killed(t, s, Job{})
	save(t, k, "w2", "toy-1.abc", 7)
	must(t, os.Truncate(save(t, k, "w3", "toy-1.abc", 9), 50))
	if got := stepOf(t, s, Job{}); got != 7 || !strings.Contains(said.String(), "damaged") || k.has(workersDir) {
		t.Errorf("step %d, want 7 and no other; said %q", got, said)
	}
	save(t, k, "w1", "toy-1.abc-9", 30)
	save(t, k, "w2", "toy-1.abc-10", 20)
	if got := stepOf(t, s, Job{}); got != 20 {
		t.Errorf("step %d after a rollback to 20", got)
	}
	must(t, os.Truncate(k.path(checkpointFile), 50))
	if got := stepOf(t, s, Job{}); got != 0 || !strings.Contains(said.String(), "no checkpoint to continue from") || k.has("") {
		t.Errorf("step %d of a damaged checkpoint; said %q", got, said)
	}
}

func TestFindWaitsForWorkersThatStillSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, said := newStore(t)
		k := killed(t, s, Job{})
		k.Cluster = t.TempDir()
		must(t, errors.Join(k.Save(), os.Mkdir(filepath.Join(k.Cluster, "w1"), 0o755)))
		worker, err := filelock.TryLock(filepath.Join(k.Cluster, "w1", "lock"))
		must(t, err)
		go func() {
			time.Sleep(time.Minute)
			save(t, k, "w1", "toy-1.abc", 6)
			_ = worker.Close()
		}()
		s.tidy(func(int64) int64 { return 0 })
		if got := stepOf(t, s, Job{}); got != 6 || !strings.Contains(said.String(), "waiting") {
			t.Errorf("step %d, want 6; said %q", got, said)
		}
		if _, err := os.Stat(k.Cluster); err != nil {
			t.Errorf("removed a directory that is not a temporary cluster: %v", err)
		}
	})
}

func TestTrainingsGoOnlyIfSpaceIsShort(t *testing.T) {
	const total = 1000
	for name, c := range map[string]struct {
		used, free int64
		allStay    bool
	}{
		"large checkpoints on a disk with space": {120, 300, true},
		"small checkpoints on a full disk":       {1, 20, true},
		"large checkpoints on a full disk":       {120, 20, false},
	} {
		if got := allowance(c.used, c.free, total); (got >= c.used) != c.allStay {
			t.Errorf("%s: they may use %d of their %d bytes", name, got, c.used)
		}
	}
}

func TestTidy(t *testing.T) {
	s, said := newStore(t)
	must(t, os.Mkdir(filepath.Join(s.Dir, "photos"), 0o755))
	var all []*Training
	for days, spec := range []string{"a", "b", "c", "d"} {
		k := killed(t, s, Job{Spec: spec})
		stepOf(t, s, k.Job)
		then := time.Now().AddDate(0, 0, -400*days)
		must(t, errors.Join(os.Chtimes(k.path(recordFile), then, then), os.Chtimes(k.path(checkpointFile), then, then)))
		all = append(all, k)
	}
	owned, err := s.Find(t.Context(), all[2].Job)
	must(t, err)
	defer owned.Release()
	for _, c := range []struct {
		limit int64
		want  string
	}{{1 << 20, "abcd"}, {1, "ac"}} {
		s.tidy(func(int64) int64 { return c.limit })
		left := ""
		for _, k := range s.list() {
			left += k.Job.Spec
		}
		if left != c.want {
			t.Errorf("within %d bytes, %s are left, want %s", c.limit, left, c.want)
		}
	}
	if _, err := os.Stat(filepath.Join(s.Dir, "photos")); err != nil || strings.Count(said.String(), "deleted") != 2 {
		t.Errorf("%v; said %q", err, said)
	}
}
