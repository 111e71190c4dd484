package jobjson

import (
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Search is the JSON form of a hyperparameter search on a cluster.
type Search struct {
	ID          string     `json:"id"`
	Name        string     `json:"name"`
	State       string     `json:"state"`
	Reason      string     `json:"reason,omitempty"`
	Owner       string     `json:"owner,omitempty"`
	SubmittedAt *time.Time `json:"submitted_at,omitempty"`
	EndedAt     *time.Time `json:"ended_at,omitempty"`
	Metric      string     `json:"metric"`
	Split       string     `json:"split"`
	Planned     int32      `json:"planned"`
	Done        int32      `json:"done"`
	Best        *Trial     `json:"best,omitempty"`
	Trials      []*Trial   `json:"trials,omitempty"` // omitted when several searches are listed
}

// Trial is the JSON form of one training run in a hyperparameter search.
type Trial struct {
	Number   int32    `json:"number"` // Trials count from 1. Number 0 is the baseline, which is the unchanged job.
	Settings []string `json:"settings,omitempty"`
	Job      string   `json:"job,omitempty"`
	Done     bool     `json:"done"`
	// Result is the value of the metric that the search optimizes. It is absent until the trial is done.
	Result        *Number `json:"result,omitempty"`
	Stopped       int32   `json:"stopped,omitempty"` // the epoch after which the trial was stopped early
	Error         string  `json:"error,omitempty"`
	WeightsSHA256 string  `json:"weights_sha256,omitempty"`
}

// SearchOf converts a hyperparameter search to its JSON form.
func SearchOf(s *pb.Search) Search {
	v := Search{ID: s.GetId(), Name: s.GetName(), State: State(s.GetState()), Reason: s.GetReason(), Owner: s.GetOwner(),
		SubmittedAt: TimeOf(s.GetSubmittedAt()), EndedAt: TimeOf(s.GetEndedAt()), Metric: s.GetMetric(), Split: s.GetSplit(),
		Planned: s.GetPlanned(), Done: s.GetDone(), Best: trialOf(s.GetBest())}
	for _, t := range s.GetTrials() {
		v.Trials = append(v.Trials, trialOf(t))
	}
	return v
}

func trialOf(t *pb.SearchTrial) *Trial {
	if t == nil {
		return nil
	}
	v := &Trial{Number: t.Number, Settings: t.Settings, Job: t.JobId, Done: t.Done, Stopped: t.Stopped, Error: t.Error, WeightsSHA256: t.WeightsSha256}
	if t.Done {
		v.Result = new(Number(t.Result))
	}
	return v
}
