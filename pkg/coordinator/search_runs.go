package coordinator

import (
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// trialLabels writes the results of trials to this node's runs, for the web UI.
type trialLabels struct {
	search *cluster.Search  // the state that labels are of
	labels map[string]label // by job
}

type label struct {
	runs.Trial
	settings []string
	written  bool
}

// joinSearch makes the run of a job a trial of its search, if it has one.
func (r *records) joinSearch(run *runs.Recorder, j *cluster.Job) {
	h, err := r.c.fsm.search(j.Search)
	if err != nil {
		return
	}
	for i, t := range h.Trials {
		if t.Job == j.ID {
			run.JoinSearch(objectiveOf(h).Label(h.ID, tune.Trial{Number: i - 1, Baseline: i == 0}, false))
		}
	}
}

// labelTrials brings the runs of all trials up to date, once they are recorded to their end.
func (r *records) labelTrials() {
	all := map[string]*trialLabels{}
	for _, h := range r.c.fsm.searches() {
		l := r.trials[h.ID]
		if l == nil || l.search != h {
			l = labelsOf(h, l)
		}
		all[h.ID] = l
		for job, label := range l.labels {
			if label.written || r.recording(job) {
				continue
			}
			if r.store.Has(job) {
				if err := r.store.SetTrial(job, label.Trial, label.settings); err != nil {
					r.c.log.Warn("could not keep the result of a trial", zap.String("job", job), zap.Error(err))
				}
			} else if _, err := r.c.fsm.job(job); err == nil {
				continue // it will be recorded
			}
			label.written = true
			l.labels[job] = label
		}
	}
	r.trials = all
}

func (r *records) recording(job string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy[job]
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
