package sim

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"time"

	rules "github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// What a job may cost, in bytes.
const (
	// A recent job has its log and manifests in the state, and a run on each coordinator.
	recentState, recentDisk, recentHeap = 8 << 10, 24 << 10, 64 << 10
	// An archived job is in the state, of which each coordinator keeps some snapshots. The heap is that of all three.
	archivedState, archivedDisk, archivedHeap = 3 << 10, 9 << 10, 12 << 10
	// raftLog holds the entries since the oldest snapshot that is kept.
	raftLog = 40 << 20
	// preparedTable is in the cache of prepared datasets, whose limits are far beyond this test.
	preparedTable = 5 << 10
)

// maxGoroutines is enough for all processes and the connections between them.
const maxGoroutines = 550

// usage holds the resources of an idle cluster.
type usage struct {
	recent, archived int64 // jobs
	state, archive   int64 // bytes of a snapshot, and of the archived jobs in it
	store, other     int64 // bytes of the files in the blob store, and of all others, on the fullest coordinator
	log              int64 // bytes of the largest Raft log, which other does not include
	runs             int64 // the most on one coordinator; see checkRuns
	heap             int64 // bytes, of all processes and the test
	goroutines       int
}

// measure waits until the cluster is idle. The workers must then be within their budgets.
func (l *lab) measure() (u usage) {
	time.Sleep(3 * time.Second)
	for began := time.Now(); runtime.NumGoroutine() > maxGoroutines && time.Since(began) < time.Minute; {
		time.Sleep(time.Second) // coordinators still have the last models examined
	}
	runtime.GC()
	runtime.GC() // empties the pools
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	u.heap, u.goroutines = int64(memory.HeapAlloc), runtime.NumGoroutine()
	if u.goroutines > maxGoroutines {
		l.t.Errorf("%d goroutines, want at most %d", u.goroutines, maxGoroutines)
		l.must(pprof.Lookup("goroutine").WriteTo(l.t.Output(), 1))
	}
	l.measureState(&u)
	l.checkWorkers(workerBudget)
	for id := range l.peers {
		data := filepath.Join(l.machines[id].disk, "data")
		store, log := bytesBelow(filepath.Join(data, "sent", "files")), bytesBelow(filepath.Join(data, "raft.db"))
		u.store, u.log, u.other, u.runs = max(u.store, store), max(u.log, log), max(u.other, bytesBelow(data)-store-log), max(u.runs, l.checkRuns(id))
	}
	l.t.Logf("%s, after %d jobs: %+v", time.Now().Format(time.DateOnly), l.numbered, u)
	return u
}

// checkRuns fails the test if a coordinator still has a run that was due for deletion after the previous burst.
// It returns the number of its runs, without those of deleted jobs among the newest, which --keep-runs keeps.
func (l *lab) checkRuns(coordinator string) int64 {
	dir := filepath.Join(l.machines[coordinator].disk, "data", "runs")
	entries, err := os.ReadDir(dir)
	l.must(err)
	all, err := runs.NewIndex(runs.Store{Dir: dir}).List()
	l.must(err)
	recent, _, err := l.admin.RecentJobs(l.t.Context())
	l.must(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	n, due := len(entries), map[string]bool{}
	for i, run := range all.Rows {
		switch {
		case l.dueRuns[coordinator][run.ID]:
			l.t.Fatalf("%s still has the run of %s", coordinator, run.ID)
		case i >= rules.MaxEnded:
			due[run.ID] = !slices.ContainsFunc(recent, func(j *pb.Job) bool { return j.Id == run.ID })
		case l.deleted[run.ID]:
			n--
		}
	}
	l.dueRuns[coordinator] = due
	return int64(n)
}

func (l *lab) measureState(u *usage) {
	backup, _, err := l.admin.Backup(l.t.Context())
	l.must(err)
	unpacked, err := gzip.NewReader(bytes.NewReader(backup))
	l.must(err)
	var state struct{ Jobs []json.RawMessage }
	decoder := json.NewDecoder(unpacked)
	l.must(decoder.Decode(&state))
	u.state = decoder.InputOffset()
	for _, j := range state.Jobs {
		if bytes.Contains(j, []byte(`"archived":true`)) {
			u.archived, u.archive = u.archived+1, u.archive+int64(len(j))
		} else {
			u.recent++
		}
	}
}

// checkWorkers fails the test if a worker has more bytes on its disk, besides its identity and its lock.
func (l *lab) checkWorkers(limit int64) {
	for id, m := range l.machines {
		data := filepath.Join(m.disk, "data")
		if n := bytesBelow(data) - bytesBelow(m.identityDir()) - bytesBelow(filepath.Join(data, "lock")); m.worker && n > limit {
			l.t.Errorf("%s has %d bytes, want at most %d", id, n, limit)
		}
	}
}

// checkEvents fails the test if the year has lacked some kind of event, or if a job has waited too long.
func (l *lab) checkEvents() {
	l.t.Logf("%v; users have deleted %d jobs, and have %d models; the longest waits by priority: %v", l.counts, len(l.deleted), len(l.models), l.waits)
	for _, what := range []string{"succeeded", "failed", "cancelled", "searches", "suspensions", "full stores"} {
		if l.counts[what] == 0 {
			l.t.Errorf("no %s", what)
		}
	}
	if _, archived, err := l.admin.RecentJobs(l.t.Context()); err != nil || archived < int64(len(l.models)-rules.MaxEnded-l.counts["searches"]) {
		l.t.Errorf("%d jobs are archived: %v", archived, err)
	}
	if want := bursts() * (len(l.everybody()) + yearWorkers); l.counts["renewals"] != want {
		l.t.Errorf("%d certificates were renewed, want %d", l.counts["renewals"], want)
	}
	// A job of low priority is overdue after 24 time slices. The others wait for elections, and for room in the store.
	for priority, limit := range map[int32]time.Duration{-1: 24*yearSlice + 20*time.Second, 0: 30 * time.Second} {
		if l.waits[priority] > limit {
			l.t.Errorf("a job of priority %d has waited for %s, want at most %s", priority, l.waits[priority], limit)
		}
	}
}

// checkBounds fails the test if more has grown than the archive.
func (l *lab) checkBounds(first, u usage) {
	// Succeeded jobs, other ended ones, and the winners of searches.
	const maxRecent = 2*rules.MaxEnded + rules.MaxEndedSearches
	for what, n := range map[string]struct{ got, limit int64 }{
		"recent jobs":             {u.recent, maxRecent},
		"runs":                    {u.runs, u.recent + 200},
		"bytes of archived jobs":  {u.archive, u.archived * archivedState},
		"bytes of other state":    {u.state - u.archive, 16<<10 + u.recent*recentState},
		"bytes of the Raft log":   {u.log, raftLog},
		"bytes in the blob store": {u.store, l.store},
		"bytes of other files":    {u.other, 1<<20 + u.recent*recentDisk + u.archived*archivedDisk + int64(l.numbered/10)*preparedTable},
		"bytes of heap":           {u.heap, first.heap + 16<<20 + u.recent*recentHeap + u.archived*archivedHeap},
	} {
		if n.got > n.limit {
			l.t.Errorf("%d %s, want at most %d", n.got, what, n.limit)
		}
	}
}

// checkModels fails the test unless every job has ended, and every model that no user has deleted can be downloaded.
func (l *lab) checkModels() {
	all, err := l.admin.Jobs(l.t.Context())
	l.must(err)
	listed := map[string]string{}
	for _, j := range all {
		if listed[j.Id] = j.WeightsSha256; !slices.Contains([]pb.JobState{pb.JobState_JOB_STATE_SUCCEEDED, pb.JobState_JOB_STATE_FAILED, pb.JobState_JOB_STATE_CANCELLED}, j.State) {
			l.t.Errorf("%s has not ended: %s", j.Id, j.Reason)
		}
	}
	for id, sha := range l.models {
		if listed[id] != sha {
			l.t.Fatalf("%s is listed with the weights %q, want %s", id, listed[id], sha)
		}
		download(l.t, l.admin.Client, id, sha)
	}
}
