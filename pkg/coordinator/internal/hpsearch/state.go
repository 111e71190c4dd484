package hpsearch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// State provides read access to the replicated state. The values that it returns are immutable.
type State struct {
	Job      func(id string) (*cluster.Job, error)
	Search   func(id string) (*cluster.Search, error)
	Searches func() []*cluster.Search
}

// baselineOf returns the request for a search's baseline job, which the trials vary. If the job uses a named dataset,
// the second argument is the dataset version that all trials use.
func baselineOf(r *pb.SubmitSearchRequest, data string) *pb.SubmitRequest {
	baseline := proto.CloneOf(r.Job)
	baseline.RequestId = ""
	if data != "" {
		baseline.Overrides = append(baseline.Overrides, "data.name="+data)
	}
	return baseline
}

func objectiveOf(h *cluster.Search) search.Objective {
	return search.Objective{Metric: h.Metric, Split: h.Split, Maximize: h.Maximize}
}

// recordOf returns the Raft command that records a trial in the replicated state.
func recordOf(id string, t search.Trial) (*cluster.RecordTrial, error) {
	record, err := json.Marshal(t)
	return &cluster.RecordTrial{Search: id, Trial: t.Number + 1, Record: record, Done: t.Done}, err
}

// reportOf decodes the recorded trials of a search.
func reportOf(h *cluster.Search) (report search.Report, err error) {
	for i, recorded := range h.Trials {
		var t search.Trial
		if err := json.Unmarshal(recorded.Record, &t); err != nil {
			return report, fmt.Errorf("search %s: the stored record of trial %d is damaged: %w", h.ID, i, err)
		}
		t.Job = cmp.Or(t.Job, recorded.Job)
		report.Add(t)
	}
	return report, nil
}

// maxSearchEpochs limits a search's number of trials times its number of epochs, because the replicated state keeps the
// result of every epoch.
const maxSearchEpochs = 500_000

// checkSearchEpochs returns an error if trials times epochs exceeds maxSearchEpochs.
func checkSearchEpochs(trials, epochs int) error {
	if epochs <= maxSearchEpochs/trials {
		return nil
	}
	return fmt.Errorf("the search has %d trials of %d epochs each, but a search on a cluster may have at most %d epochs in total: lower search.trials or epochs", trials, epochs, maxSearchEpochs)
}

// Start validates a search, and returns the Raft command that starts it. baseline is the already validated job that the
// trials vary. The caller must fill in the command's owner.
func Start(ctx context.Context, in *intake.Intake, r *pb.SubmitSearchRequest, baseline *cluster.Submit) (_ *cluster.StartSearch, warnings []string, _ error) {
	read, err := in.Search(ctx, intake.Request{Job: baselineOf(r, baseline.Data), Search: r, Resolved: baseline.Spec})
	plan, o := read.Plan, read.Objective
	switch {
	case err != nil:
		return nil, nil, err
	case plan.Trials > cluster.MaxTrials:
		return nil, nil, fmt.Errorf("search.trials is %d, but a cluster runs at most %d trials per search", plan.Trials, cluster.MaxTrials)
	}
	if err := checkSearchEpochs(plan.Trials, baseline.Epochs); err != nil {
		return nil, nil, err
	}
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	uploads := slices.DeleteFunc([]string{r.Job.DataRoot, baseline.DataRoot}, func(root string) bool { return !blobstore.IsID(root) })
	return &cluster.StartSearch{RequestID: r.Job.RequestId, Name: baseline.Name, Request: request,
		Spec: baseline.Spec, MinWorkers: baseline.MinWorkers, Data: baseline.Data, Uploads: slices.Compact(uploads),
		Planned: plan.Trials, Metric: o.Metric, Split: o.Split, Maximize: o.Maximize, DefaultPrecision: true}, read.Warnings, err
}

// Describe fills in the request and the trials of the API message m from the stored search h.
func Describe(m *pb.Search, h *cluster.Search) error {
	m.Request = &pb.SubmitSearchRequest{}
	report, err := reportOf(h)
	if err := cmp.Or(err, proto.Unmarshal(h.Request, m.Request)); err != nil {
		return err
	}
	// Job is nil if the request is so large that it is kept in the file store.
	m.Request.Job = cmp.Or(m.Request.Job, &pb.SubmitRequest{})
	m.Request.Job.Overrides = pathscope.RedactAll(m.Request.Job.Overrides)
	for _, t := range report.All() {
		m.Trials = append(m.Trials, objectiveOf(h).Proto(t))
		if t.Done && t.Number >= 0 {
			m.Done++
		}
	}
	if best := report.Best(); best != nil {
		m.Best = objectiveOf(h).Proto(*best)
	}
	return nil
}

// ModelJob returns the job with the given id. If id refers to a search, it returns the job of the search's best trial.
func (s State) ModelJob(id string) (*cluster.Job, error) {
	h, err := s.Search(id)
	if err != nil {
		return s.Job(id)
	}
	if !h.Phase.Ended() {
		return nil, fmt.Errorf("%w: search %s is still running, so it has no winner yet; `lockstep searches %[2]s` lists the jobs of its trials", cluster.ErrPhase, id)
	}
	if h.Best == "" {
		return nil, fmt.Errorf("%w: no trial of search %s has produced a model", cluster.ErrPhase, id)
	}
	j, err := s.Job(h.Best)
	if err != nil {
		return nil, fmt.Errorf("the winner of search %s was deleted: %w; `lockstep tune --attach %[1]s` writes the job file that trains it again", id, err)
	}
	return j, nil
}
