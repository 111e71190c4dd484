package coordinator

import (
	"cmp"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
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

// baselineOf returns the request that the trials of a search vary. If the job uses a named dataset,
// data is the version that all trials use.
func baselineOf(r *pb.SubmitSearchRequest, data string) *pb.SubmitRequest {
	baseline := proto.CloneOf(r.Job)
	if baseline.RequestId = ""; data != "" {
		baseline.Overrides = append(baseline.Overrides, "data.name="+data)
	}
	return baseline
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
