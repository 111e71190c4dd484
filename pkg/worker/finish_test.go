package worker

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Only the rank that stores the model at the first attempt goes without the last checkpoint, and only if another has it. All do
// if the job saves by time, and no checkpoint is due.
func TestWhoSavesALargeLastCheckpoint(t *testing.T) {
	full := errors.New("no room")
	for name, c := range map[string]struct {
		save, store error
		predicts    bool
		byTime      bool
		savesLast   bool
		want        []bool // by rank
	}{
		"a ring":                     {want: []bool{false, true, true}},
		"one worker":                 {want: []bool{true}},
		"a test set follows":         {predicts: true, want: []bool{true, true}},
		"the model cannot be made":   {save: full, want: []bool{true, true}},
		"the model cannot be stored": {store: full, want: []bool{true, true}},

		"none is due":                             {byTime: true, predicts: true, want: []bool{false, false}},
		"none is due, a script waits":             {byTime: true, savesLast: true, want: []bool{true}},
		"none is due, the model cannot be made":   {byTime: true, save: full, want: []bool{true, true}},
		"none is due, the model cannot be stored": {byTime: true, store: full, want: []bool{true, false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			got := lastCheckpoints(newSimulation(t, len(c.want)), func(job *task) {
				if !c.predicts {
					job.jobEnd = nil
				}
				job.savesLast = c.savesLast
				if c.byTime {
					job.checkpointEvery = 0
				}
				job.saveModel = func(*replica, *heldout.Result) (finished, error) {
					return finished{"hash", func(context.Context) error { return c.store }}, c.save
				}
			})
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: the ranks have saved it: %v, want %v", name, got, c.want)
			}
		})
	}
}

// lastCheckpoints runs one generation whose state counts as large, and reports which workers have saved its end.
func lastCheckpoints(s *simulation, change func(*task)) (saved []bool) {
	for _, w := range s.workers {
		p, ctx := w.newProcess()
		a := p.agent()
		a.prepare = func(ctx context.Context, want *pb.Assignment) (*task, error) {
			job, err := p.prepare(ctx, want)
			change(job)
			return job, err
		}
		p.after = func(point string) {
			if point == "connect" {
				a.job.replica.bytes = 1 << 30
			}
		}
		p.run(ctx, a)
	}
	s.assign(s.workers)
	time.Sleep(30 * time.Second)
	for _, w := range s.workers {
		w.now.Load().kill()
		<-w.now.Load().stopped
		saved = append(saved, w.disk[checkpoint.Cursor{Epoch: simEpochs}] != nil)
	}
	return saved
}
