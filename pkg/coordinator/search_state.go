package coordinator

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// How searches are kept in the replicated state: the request as a SubmitSearchRequest, and each
// trial as the JSON of a tune.Trial.

// search returns one search, which the caller may read without a lock.
func (f *fsm) search(id string) (*cluster.Search, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Search(id)
}

// searches returns all searches, oldest first.
func (f *fsm) searches() []*cluster.Search {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Searches()
}

// decodeSearch returns the job and the search section of a request. resolved is the canonical job
// of the baseline. If that uses a named dataset, data is the version that all trials use.
func (c *Coordinator) decodeSearch(r *pb.SubmitSearchRequest, resolved []byte, data string) (j *search.Job, plan *tune.Search, err error) {
	j = &search.Job{Reader: job.Reader{Kinds: c.conf.Kinds}, File: cmp.Or(r.Job.FileName, "job.yaml"), Text: r.Job.JobYaml}
	if j.Overrides = append(j.Overrides, r.Job.Overrides...); data != "" {
		j.Overrides = append(j.Overrides, "data.name="+data)
	}
	if j.Resolved, err = j.Reader.Decode(j.File, resolved, nil); err != nil {
		return nil, nil, err
	}
	section := r.SearchYaml
	if len(section) == 0 {
		section = j.Text
	} else if err := job.CheckSyntax("the search section", section); err != nil {
		return nil, nil, err
	}
	plan, err = tune.Parse(section, int(r.Trials), r.Method)
	return j, plan, err
}

func objectiveOf(h *cluster.Search) tune.Objective {
	return tune.Objective{Metric: h.Metric, Split: h.Split, Maximize: h.Maximize}
}

// recordOf returns the command that records a trial.
func recordOf(search string, t tune.Trial) (*cluster.RecordTrial, error) {
	record, err := json.Marshal(t)
	return &cluster.RecordTrial{Search: search, Trial: t.Number + 1, Record: record, Done: t.Done}, err
}

// reportOf returns the recorded trials of a search.
func reportOf(h *cluster.Search) (report tune.Report, err error) {
	for i, recorded := range h.Trials {
		var t tune.Trial
		if err := json.Unmarshal(recorded.Record, &t); err != nil {
			return report, fmt.Errorf("search %s: trial %d: %w", h.ID, i, err)
		}
		t.Job = cmp.Or(t.Job, recorded.Job)
		report.Add(t)
	}
	return report, nil
}
