package runs

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Follows says that the present job of a run continues earlier ones. The run has their curves too, and counts on from them.
type Follows struct {
	// Run has recorded the job before. That is this run, except on a cluster, whose runs have the ids of their jobs.
	Run string `json:"run"`
	// Epochs and Steps count the training before the job.
	Epochs int32 `json:"epochs"`
	Steps  int64 `json:"steps"`
}

// Extend makes the job of a recorder continue the curves of f.Run. If that is another run, lists no longer show it.
// If it cannot be read, the curves only begin later.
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
		_ = replace(s.file(f.Run, runFile), text) // otherwise both are listed
	}
}

// historyOf returns the epochs of a run that have ended before the job.
func (f Follows) historyOf(r *Run) []jobjson.Epoch {
	return slices.DeleteFunc(slices.Clone(r.Job.History), func(e jobjson.Epoch) bool { return e.Epoch >= f.Epochs })
}

// shift returns copies of a job, which may be nil, and of its steps that count from the start of the training.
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
			e.Start = nil // those weights are not the start of the training
		}
	}
	return job, steps
}

func (f Follows) shiftCursor(c *pb.Cursor) *pb.Cursor {
	return &pb.Cursor{Epoch: c.GetEpoch() + f.Epochs, Step: c.GetStep()}
}
