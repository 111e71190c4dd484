package hpsearch

import (
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Labeler annotates this node's recorded training runs with the results of their search trials, so that the web UI can
// show them.
type Labeler struct {
	State
	Runs runs.Store
	Log  *zap.Logger

	trials map[string]*trialLabels // trials is keyed by search id. Only Update uses it.
}

type trialLabels struct {
	search *cluster.Search  // search is the state of the search from which the labels were computed.
	labels map[string]label // the trial results to write to the recorded runs, keyed by job id
}

type label struct {
	runs.Trial
	settings []string
	written  bool
}

// Join marks the recorded run of a job as a trial of the job's search. It does nothing if the job is not part of a
// search.
func (r *Labeler) Join(run *runs.Recorder, j *cluster.Job) {
	h, err := r.Search(j.Search)
	if err != nil {
		return
	}
	for i, t := range h.Trials {
		if t.Job == j.ID {
			run.JoinSearch(objectiveOf(h).Label(h.ID, search.Trial{Number: i - 1, Baseline: i == 0}, false))
		}
	}
}

// Update writes the latest result of each trial to the trial's recorded run. It skips jobs whose runs are still being
// written, which the given function identifies.
func (r *Labeler) Update(recording func(job string) bool) {
	all := map[string]*trialLabels{}
	for _, h := range r.Searches() {
		l := r.trials[h.ID]
		if l == nil || l.search != h {
			l = labelsOf(h, l)
		}
		all[h.ID] = l
		for job, label := range l.labels {
			if label.written || recording(job) {
				continue
			}
			if r.Runs.Has(job) {
				trial := label.Trial
				if trial.Best {
					trial.Importance = r.importance(h, job)
				}
				if err := r.Runs.SetTrial(job, trial, label.settings); err != nil {
					r.Log.Warn("could not save the result of a search trial", zap.String("job", job), zap.Error(err))
				}
			} else if _, err := r.Job(job); err == nil {
				continue // The job exists but has no recorded run yet. A later call will label it.
			}
			label.written = true
			l.labels[job] = label
		}
	}
	r.trials = all
}

// importance returns the importances that `lockstep tune` prints for a search that has ended. It reuses those that
// the run of the best job has already, so that a restart does not compute them again for every search.
func (r *Labeler) importance(h *cluster.Search, best string) []runs.Importance {
	for _, run := range r.Runs.Read([]string{best}) {
		if run.Trial != nil && run.Trial.Importance != nil {
			return run.Trial.Importance
		}
	}

	request := &pb.SubmitSearchRequest{}
	if proto.Unmarshal(h.Request, request) != nil {
		return nil
	}
	section := request.GetSearchYaml()
	if len(section) == 0 {
		section = request.GetJob().GetJobYaml()
	}
	// It is safe to parse the user's text in this process, because a child process parsed it when the search started.
	plan, err := search.Parse(section, int(request.GetTrials()), request.GetMethod())
	if err != nil {
		return nil
	}

	report, _ := reportOf(h) // Ignore the error here: the leader reports it when it runs the search.
	return plan.Importances(report.Trials, plan.Seed)
}

// labelsOf computes the trial results (labels) with which the recorded runs of a search's jobs are annotated. The
// second argument holds the previous labels, or is nil. A label that was already written and has not changed stays
// marked as written.
func labelsOf(h *cluster.Search, before *trialLabels) *trialLabels {
	l := &trialLabels{search: h, labels: map[string]label{}}
	report, _ := reportOf(h) // Ignore the error here: the leader reports it when it runs the search.
	best := report.Best()
	for _, t := range report.All() {
		if t.Job == "" {
			continue
		}
		now := label{Trial: objectiveOf(h).Label(h.ID, t, h.Phase.Ended() && best != nil && best.Job == t.Job), settings: t.Settings}
		now.written = before != nil && before.labels[t.Job].written && before.labels[t.Job].Equal(now.Trial)
		l.labels[t.Job] = now
	}
	return l
}
