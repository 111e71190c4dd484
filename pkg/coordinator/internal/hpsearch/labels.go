package hpsearch

import (
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// Labeler writes the results of trials to this node's runs, for the web UI.
type Labeler struct {
	State
	Runs runs.Store
	Log  *zap.Logger

	trials map[string]*trialLabels // by search; only Update uses it
}

type trialLabels struct {
	search *cluster.Search  // the state that labels are of
	labels map[string]label // by job
}

type label struct {
	runs.Trial
	settings []string
	written  bool
}

// Join makes the run of a job a trial of its search, if it has one.
func (r *Labeler) Join(run *runs.Recorder, j *cluster.Job) {
	h, err := r.Search(j.Search)
	if err != nil {
		return
	}
	for i, t := range h.Trials {
		if t.Job == j.ID {
			run.JoinSearch(objectiveOf(h).Label(h.ID, tune.Trial{Number: i - 1, Baseline: i == 0}, false))
		}
	}
}

// Update brings the runs of all trials up to date, once they are recorded to their end.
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
				if err := r.Runs.SetTrial(job, label.Trial, label.settings); err != nil {
					r.Log.Warn("could not keep the result of a trial", zap.String("job", job), zap.Error(err))
				}
			} else if _, err := r.Job(job); err == nil {
				continue // it will be recorded
			}
			label.written = true
			l.labels[job] = label
		}
	}
	r.trials = all
}

// labelsOf returns the labels of a search's jobs. Those that equal the ones before, which may be
// nil, stay written.
func labelsOf(h *cluster.Search, before *trialLabels) *trialLabels {
	l := &trialLabels{search: h, labels: map[string]label{}}
	report, _ := reportOf(h) // the leader reports an error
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
