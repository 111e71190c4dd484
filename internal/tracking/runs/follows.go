package runs

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Follows records that a run's current job continues the training of earlier jobs. The run then includes their curves,
// and numbers its epochs and steps after theirs.
type Follows struct {
	// Run is the ID of the run that recorded the previous job. For local training that is this same run. On a cluster
	// it is another run, because each job there has its own.
	Run string `json:"run"`
	// Epochs and Steps are the totals that were trained before the current job.
	Epochs int32 `json:"epochs"`
	Steps  int64 `json:"steps"`
}

// Extend makes a recorder continue the training curves of the earlier run with the ID f.Run. Unless that is the
// recorder's own run, the earlier run is hidden from lists from now on. If the earlier run cannot be read, the curves
// merely lack their beginning.
func (s Store) Extend(rec *Recorder, f Follows) {
	if rec.run.Follows == f {
		return
	}
	rec.run.Follows, rec.epochs = f, int(f.Epochs)

	earlier, err := s.open(f.Run)
	if err != nil {
		return
	}
	rec.before = f.historyOf(earlier)
	if f.Run == rec.ID() {
		return
	}

	steps, _ := s.Steps(f.Run)
	for _, p := range steps {
		rec.steps.Add(p.Proto())
	}
	rec.earlier = &Run{Job: jobjson.Job{SubmittedAt: earlier.Job.SubmittedAt, StartedAt: earlier.Job.StartedAt}}

	earlier.ContinuedIn, earlier.Job.History = rec.ID(), []jobjson.Epoch{}
	if text, err := encode(earlier); err == nil {
		_ = replace(s.file(f.Run, runFile), text) // If this fails, both runs appear in lists.
	}
}

// historyOf returns the part of a run's epoch history that earlier jobs trained, before the current job began.
func (f Follows) historyOf(r *Run) []jobjson.Epoch {
	return slices.DeleteFunc(slices.Clone(r.Job.History), func(e jobjson.Epoch) bool { return e.Epoch >= f.Epochs })
}

// shift returns copies of a job and its steps, with the epoch and step numbers offset by the earlier jobs' totals. The
// job may be nil.
func (f Follows) shift(job *pb.Job, steps []*pb.StepPoint) (*pb.Job, []*pb.StepPoint) {
	if f == (Follows{}) {
		return job, steps
	}

	steps = slices.Clone(steps)
	for i, p := range steps {
		steps[i] = proto.CloneOf(p)
		steps[i].GlobalStep += f.Steps
		steps[i].Cursor = f.shiftCursor(p.Cursor)
	}
	if job == nil {
		return nil, steps
	}

	job = proto.CloneOf(job)
	job.Epochs += f.Epochs
	job.Cursor = f.shiftCursor(job.Cursor)
	for i := range job.Rollbacks {
		job.Rollbacks[i] += f.Steps
	}
	for _, e := range append(slices.Clip(job.History), job.Result) {
		if e != nil {
			e.Epoch += f.Epochs
			e.GlobalStep += f.Steps
			e.Start = nil // This job's starting weights are not those of the whole training.
		}
	}
	return job, steps
}

func (f Follows) shiftCursor(c *pb.Cursor) *pb.Cursor {
	return &pb.Cursor{Epoch: c.GetEpoch() + f.Epochs, Step: c.GetStep()}
}
