package cluster

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

var yearJobs = flag.Int("jobs", 2600, "number of jobs in TestYear; 20000 take a year")

const (
	// In a tick every running job takes a step, and ticksPerJob is the mean time between two submissions.
	tick        = 30 * time.Minute
	ticksPerJob = 372 * 48 / 20000.0
	rebootEvery = 31 * 48 // ticks
	yearSlice   = time.Hour
)

// year is a state with its scheduler, eight modelled workers, and six users.
type year struct {
	*history
	random  *rand.Rand
	workers []Worker
	open    []string         // the jobs that have not ended
	steps   map[string]int64 // how far each of them is
	models  map[string]bool  // the jobs whose models must stay
	waiting map[string]int   // owner and priority -> the ticks for which none of their jobs has run

	longestWait, suspensions, searches, reboots int
}

// TestYear checks the scheduler and the state alone, which is quick. TestYear in internal/testing/sim runs real processes.
func TestYear(t *testing.T) {
	tier.From(t, tier.CI)
	y := &year{history: newHistory(t), random: rand.New(rand.NewPCG(1, 2)), workers: make([]Worker, 8), steps: map[string]int64{}, models: map[string]bool{}}
	for i := 0; int(y.last) < *yearJobs+y.searches || len(y.open) > 0; i++ {
		if i%rebootEvery == 0 {
			y.reboot()
		}
		for float64(int(y.last)-y.searches) < min(float64(i)/ticksPerJob, float64(*yearJobs)) {
			y.arrive()
		}
		y.schedule()
		y.now = y.now.Add(tick)
		if y.work(); time.Duration(y.longestWait)*tick > (overdueSlices+3)*yearSlice {
			t.Fatalf("after %d ticks; ticks without a turn: %v", i, y.waiting)
		}
	}
	y.schedule()
	y.reboot()
	for id := range y.models {
		if j, err := y.Job(id); err != nil || j.Phase != Succeeded || j.Model.SHA256 != "model of "+id {
			t.Fatalf("the model of %s is lost: %v", id, err)
		}
	}
	t.Logf("%d jobs in %d days: %d models, %d searches, %d suspensions; the longest wait took %s", int(y.last)-y.searches, y.now.Sub(startOf())/(24*time.Hour),
		len(y.models), y.searches, y.suspensions, time.Duration(y.longestWait)*tick)
	if y.suspensions == 0 || y.searches == 0 || len(y.archive) == 0 || len(y.deleted) == 0 {
		t.Errorf("too little has happened: %d jobs are archived, and %d deleted", len(y.archive), len(y.deleted))
	}
}

// reboot restores the state from a snapshot, whose size it checks. The workers lose their memory and their disks.
func (y *year) reboot() {
	text, err := y.Snapshot()
	if err == nil {
		y.State, err = Restore(bytes.NewReader(text))
	}
	if err != nil {
		y.t.Fatal(err)
	}
	// Besides those that are retained, some jobs have just ended, or belong to a search that has not.
	const maxRecent = 2*MaxEnded + MaxEndedSearches + 100
	recent, archived := len(y.jobs)-len(y.open), len(y.archive)
	if limit := 8000*(maxRecent+len(y.open)) + 2000*archived; recent > maxRecent || len(text) > limit || len(y.deleted) > maxDeleted {
		y.t.Errorf("the snapshot has %d bytes, want at most %d; %d recent jobs have ended", len(text), limit, recent)
	}
	y.t.Logf("the snapshot has %d bytes, for %d recent and %d archived jobs", len(text), len(y.jobs), archived)
	y.reboots++
	for i := range y.workers {
		id := fmt.Sprint("w", i)
		y.workers[i] = Worker{ID: id, Address: id + ":1", Incarnation: fmt.Sprint(y.reboots), Connected: true, Held: map[string]Cursor{}}
	}
	for _, id := range y.open {
		y.steps[id] = y.jobs[id].floorCursor().Step
	}
}

// arrive lets a user submit something: mostly a short job.
func (y *year) arrive() {
	o := Submit{Name: "job", Owner: fmt.Sprint("user", y.random.IntN(6)), Lanes: 8, MinWorkers: 1, MaxWorkers: 1, Epochs: 1, StepsPerEpoch: 1 + y.random.Int64N(3),
		Spec: make([]byte, 400), TrainManifest: make([]byte, 2000), About: make([]byte, 1000)}
	n := 1
	switch kind := y.random.IntN(1000); {
	case kind < 3: // a flood
		n = 100
	case kind < 8: // two days at a low priority
		o.Priority, o.StepsPerEpoch, o.MinWorkers, o.MaxWorkers = -1, 100, 2, 4
	case kind < 13: // on all workers
		o.MinWorkers, o.MaxWorkers = 8, 8
	case kind < 60:
		o.Priority = 1
	case kind < 85:
		n, y.searches = 6, y.searches+1
		o.Search = y.do(&StartSearch{Name: "s", Owner: o.Owner, Planned: n})
	}
	for o.Trial = range n {
		if o.Search != "" {
			y.do(&RecordTrial{Search: o.Search, Trial: o.Trial})
		}
		y.open = append(y.open, y.do(new(o)))
	}
}

// schedule applies the decisions of Plan, and lets the workers answer them, until nothing is left to do.
func (y *year) schedule() {
	for range 20 {
		decisions := Plan(y.State, View{Now: y.now, Settled: true, Workers: y.workers, TimeSlice: yearSlice})
		if len(decisions) == 0 {
			return
		}
		for _, d := range decisions {
			y.do(d.Op)
		}
		for i := range y.workers {
			y.answer(&y.workers[i])
		}
	}
	y.t.Fatal("the scheduler does not come to rest")
}

// answer lets a worker accept its invitation, or save its suspended job.
func (y *year) answer(w *Worker) {
	j := y.jobs[y.reserved[w.ID]]
	if j == nil || j.Invitation(w.ID) == nil {
		w.Ready = ""
	} else if w.Ready != j.Key {
		w.Ready, w.ReadyAt = j.Key, y.now
	}
	if j == nil || !j.Turn.Saving || w.Vacated == j.Key && w.VacatedGeneration == j.Generation {
		return
	}
	w.Vacated, w.VacatedGeneration = j.Key, j.Generation
	at := Cursor{Step: y.steps[j.ID]}
	if stored := (&Stored{Job: j.ID, Key: j.Key, Cursor: &at, Blob: Blob{fmt.Sprint(j.ID, at), 5}}); stored.Wanted(j) == nil {
		y.do(stored)
		y.suspensions++
	}
}

// work lets the running jobs take a step, and counts how long the others wait.
func (y *year) work() {
	var open []string
	waiting := map[string]int{}
	for _, id := range y.open {
		j := y.jobs[id]
		queue := fmt.Sprint(j.Owner, " with priority ", j.Priority)
		if _, seen := waiting[queue]; !seen {
			waiting[queue] = y.waiting[queue] + 1
		}
		if j.Phase == Running {
			waiting[queue] = 0
			y.step(j)
		}
		if j = y.jobs[id]; j.Phase.Ended() {
			y.ended(j)
		} else {
			open = append(open, id)
		}
	}
	y.open, y.waiting = open, waiting
	for _, ticks := range waiting {
		y.longestWait = max(y.longestWait, ticks)
	}
}

func (y *year) step(j *Job) {
	y.steps[j.ID]++
	at := Cursor{Step: y.steps[j.ID]}
	y.do(&Progress{Job: j.ID, Generation: j.Generation, Cursor: at})
	for _, w := range y.workers {
		if j.Member(w.ID) != nil {
			w.Held[j.Key] = at
		}
	}
	switch {
	case at.Step < j.StepsPerEpoch:
	case j.Search == "" && j.Number%5 == 0:
		y.do(&Fail{Job: j.ID, Generation: j.Generation, Worker: j.Members[0].Worker, Error: "the loss is not a number"})
	case j.Search == "" && j.Number%5 == 1:
		y.do(&Cancel{Job: j.ID})
	default:
		y.do(&Stored{Job: j.ID, Key: j.Key, Blob: Blob{"model of " + j.ID, 5}})
		y.do(&Done{Job: j.ID, Generation: j.Generation, WeightsSHA: "model of " + j.ID, History: []EpochResult{{Kept: true}}})
	}
}

// ended notes the model of a job, or the result of a trial. The first trial of a search wins.
func (y *year) ended(j *Job) {
	delete(y.steps, j.ID)
	for _, w := range y.workers {
		delete(w.Held, j.Key)
	}
	h := y.State.searches[j.Search]
	if j.Phase == Succeeded && (h == nil || h.Trials[0].Job == j.ID) {
		y.models[j.ID] = true
	}
	if h == nil {
		return
	}
	left := 0
	for i, t := range h.Trials {
		if t.Job == j.ID {
			y.do(&RecordTrial{Search: h.ID, Trial: i, Done: true, Best: h.Trials[0].Job})
		} else if !t.Done {
			left++
		}
	}
	if left == 0 {
		y.do(&EndSearch{Search: h.ID})
	}
}
