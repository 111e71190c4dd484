package search

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/downsample"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Objective is the metric that a search optimizes, with its split and direction. Its methods read
// trial results from jobs, and convert trials to run labels and gRPC messages.
type Objective struct {
	Metric   string
	Split    string // validation, test or training
	Maximize bool
}

// String returns the name of the objective, such as "validation loss".
func (o Objective) String() string { return o.Split + " " + o.Metric }

// Signed negates a value if the metric is maximized. This converts a metric into a trial result, for which lower is
// always better, and back.
func (o Objective) Signed(v jobjson.Number) jobjson.Number {
	if o.Maximize {
		return -v
	}
	return v
}

// of returns the objective's value in an epoch, signed so that lower is better. It returns NaN if the metric is
// undefined or the epoch is nil.
func (o Objective) of(e *pb.EpochResult) jobjson.Number {
	if e != nil {
		epoch := jobjson.EpochOf(e)
		if v, ok := runs.ResultsOf(&epoch)[o.Split][o.Metric]; ok {
			return o.Signed(v)
		}
	}
	return jobjson.Number(math.NaN())
}

// Follow returns a function that is fed successive states of a job, and calls the epoch callback once with the result
// of each finished epoch.
//
// The history of a very long job keeps only every n-th epoch, and whether Follow sees the epochs in between would
// depend on timing. To keep searches reproducible, it reports the previous result again for those epochs.
func (o Objective) Follow(epoch func(float64)) func(*pb.Job) {
	reported, last := 0, math.NaN()
	return func(j *pb.Job) {
		stride := downsample.Stride(int(j.GetEpochs()))
		for _, e := range runs.Since(j.GetHistory(), reported) {
			for ; reported <= int(e.GetEpoch()); reported++ {
				if reported == int(e.GetEpoch()) && (reported+1)%stride == 0 {
					last = float64(o.of(e))
				}
				epoch(last)
			}
		}
	}
}

// Outcome returns the result and the model hash of a succeeded job.
func (o Objective) Outcome(j *pb.Job) Outcome {
	return Outcome{Job: j.GetId(), Result: o.of(runs.Result(j)), WeightsSHA256: j.GetWeightsSha256()}
}

// Label returns the search metadata that is stored with the run of a trial.
func (o Objective) Label(search string, t Trial, best bool) runs.Trial {
	r := runs.Trial{Search: search, Number: t.Number + 1, Baseline: t.Baseline, Metric: o.Metric, Split: o.Split,
		Maximize: o.Maximize, Done: t.Done, Result: jobjson.Number(math.NaN()), Stopped: t.Stopped, Best: best}
	if t.Done {
		r.Result = o.Signed(t.Result)
	}
	return r
}

// Proto converts a trial to the message that the Searches gRPC service sends.
func (o Objective) Proto(t Trial) *pb.SearchTrial {
	m := &pb.SearchTrial{Number: int32(t.Number + 1), Settings: t.Settings, Places: t.Places, JobId: t.Job, Baseline: t.Baseline, Done: t.Done,
		Result: float64(o.Signed(t.Result)), Stopped: int32(t.Stopped), Error: t.Error, WeightsSha256: t.WeightsSHA256, Edition: t.Edition}
	for _, v := range t.Results {
		m.Results = append(m.Results, float64(o.Signed(v)))
	}
	return m
}

// FromProto returns the objective and the trials of a search that the Searches service sent.
func FromProto(s *pb.Search) (o Objective, r Report) {
	o = Objective{Metric: s.GetMetric(), Split: s.GetSplit(), Maximize: s.GetMaximize()}
	for _, m := range s.GetTrials() {
		t := Trial{Number: int(m.Number) - 1, Settings: append([]string{}, m.Settings...), Places: append([]float64{}, m.Places...), Results: []jobjson.Number{},
			Outcome: Outcome{Job: m.JobId, Result: o.Signed(jobjson.Number(m.Result)), WeightsSHA256: m.WeightsSha256},
			Stopped: int(m.Stopped), Error: m.Error, Done: m.Done, Baseline: m.Baseline, Edition: m.Edition}
		for _, v := range m.Results {
			t.Results = append(t.Results, o.Signed(jobjson.Number(v)))
		}
		r.Add(t)
	}
	return o, r
}
