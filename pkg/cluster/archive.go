package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The archive holds the older jobs that have succeeded, each with its model, job file and final results in a few
// kilobytes. The leader's loops read only the other jobs, so their cost does not grow with the age of the cluster.

// archivedEvents is the number of the last events that an archived job keeps, besides its first.
const archivedEvents = 3

// Archive moves a job that has succeeded into the archive.
type Archive struct {
	Job string `json:"job"`
}

func (*Archive) kind() string { return "archive" }

func (o *Archive) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Phase != Succeeded {
			return fmt.Errorf("%w: it is %s", ErrPhase, j.Phase)
		}
		j.Archived = true
		j.abridge()
		return nil
	})
}

// Abridged reports whether only the model, the job file and the final results of the job are left: it is
// archived, or a worker has brought it back.
func (j *Job) Abridged() bool {
	return j.Archived || j.Phase == Succeeded && len(j.TrainManifest) == 0 && j.Texts.TrainManifest == Blob{}
}

func (j *Job) abridge() {
	j.Recommender = j.HoldsRecords()
	j.TrainManifest, j.TestManifest, j.ValidationManifest, j.About, j.Texts = nil, nil, nil, nil, Texts{Spec: j.Texts.Spec}
	j.DataRoot, j.Shards, j.RequestID, j.MemoryAdvice, j.Cost = "", "", "", "", Job{}.Cost
	j.Checkpoints, j.Abandoned, j.Excluded, j.ExcludedFor = nil, nil, nil, Blame{}
	j.Timing, j.Calibration, j.Turn = Timing{}, Calibration{}, Turn{}
	j.Call = Call{} // no call finds it without its manifests, and release 0.8 can read such a receipt
	j.Callbacks = Callbacks{}
	j.dropOptimizer()
	if !j.LacksModel() { // otherwise they may have it
		j.Members = nil
	}
	if n := len(j.Events); n > archivedEvents+1 {
		j.Events = slices.Concat(j.Events[:1], j.Events[n-archivedEvents:])
	}
	j.History = finalResults(j.History)
}

// finalResults returns the epochs that describe the model: the last, and the one whose parameters it has.
func finalResults(history []EpochResult) []EpochResult {
	if len(history) == 0 {
		return nil
	}
	last := len(history) - 1
	for i := last - 1; i >= 0 && !history[last].Kept; i-- {
		if history[i].Kept {
			return []EpochResult{history[i], history[last]}
		}
	}
	return []EpochResult{history[last]}
}

// Recent returns the jobs that are not archived, oldest first. They include all that have not succeeded.
func (s *State) Recent() []*Job { return slices.Clone(s.recent) }

func (s *State) putRecent(j *Job) {
	s.jobs[j.ID] = j
	if i, found := slices.BinarySearchFunc(s.recent, j, byNumber); found {
		s.recent[i] = j
	} else {
		s.recent = slices.Insert(s.recent, i, j)
	}
}

func (s *State) dropRecent(j *Job) {
	delete(s.jobs, j.ID)
	if i, found := slices.BinarySearchFunc(s.recent, j, byNumber); found {
		s.recent = slices.Delete(s.recent, i, i+1)
	}
}

// Archived returns the archived jobs, oldest first. The caller must not change the slice.
func (s *State) Archived() []*Job { return slices.Clip(s.archive) }

// Jobs returns all jobs, oldest first.
func (s *State) Jobs() []*Job {
	all, old := make([]*Job, 0, len(s.jobs)+len(s.archive)), s.archive
	for _, j := range s.Recent() {
		n, _ := slices.BinarySearchFunc(old, j, byNumber)
		all, old = append(append(all, old[:n]...), j), old[n:]
	}
	return append(all, old...)
}

func byNumber(a, b *Job) int { return cmp.Compare(a.Number, b.Number) }

// find returns the job with this id, or nil.
func (s *State) find(id string) *Job {
	if j := s.jobs[id]; j != nil {
		return j
	}
	number, _ := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 10, 64) // no job has the number 0
	i, found := slices.BinarySearchFunc(s.archive, number, func(j *Job, n uint64) int { return cmp.Compare(j.Number, n) })
	if !found || s.archive[i].ID != id {
		return nil
	}
	return s.archive[i]
}

// rearchive replaces the archived job that has the number of j by some jobs. Clones share the elements of the
// archive, so only appending may happen in place.
func (s *State) rearchive(j *Job, by ...*Job) {
	i, found := slices.BinarySearchFunc(s.archive, j, byNumber)
	switch {
	case found:
		s.archive = slices.Concat(s.archive[:i], by, s.archive[i+1:])
	case i == len(s.archive):
		s.archive = append(s.archive, by...)
	default:
		s.archive = slices.Concat(s.archive[:i], by, s.archive[i:])
	}
}

// HoldsRecords reports whether the job's model holds records of its data, so that it is as private as they are.
func (j *Job) HoldsRecords() bool {
	var m shard.Manifest
	return j.Recommender || json.Unmarshal(j.TrainManifest, &m) == nil && m.Fit.HoldsRecords()
}

// IsRecommender is HoldsRecords.
//
// Deprecated: use HoldsRecords.
func (j *Job) IsRecommender() bool { return j.HoldsRecords() }
