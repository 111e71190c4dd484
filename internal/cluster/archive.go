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

// The archive holds older jobs that have succeeded. An archived job keeps its model, its job file and its final
// results, and takes only a few kilobytes of the state. The leader's loops skip the archive, so their cost does not
// grow with the age of the cluster.

// archivedEvents is how many of its latest log events an archived job keeps, in addition to its first event.
const archivedEvents = 3

// Archive moves a job that has succeeded into the archive, where only its model, job file and final results are kept.
type Archive struct {
	Job string `json:"job"`
}

func (*Archive) kind() string { return "archive" }

func (o *Archive) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Phase != Succeeded {
			return fmt.Errorf("%w: only a job that has succeeded can be archived, and this one is %s", ErrPhase, j.Phase)
		}
		j.Archived = true
		j.abridge()
		return nil
	})
}

// Abridged reports whether only the job's model, job file and final results are left. That is the case if the job is
// archived, or if the cluster had lost the job and recovered it from a worker's short record (see [State.Receipt]).
func (j *Job) Abridged() bool {
	return j.Archived || j.Phase == Succeeded && len(j.TrainManifest) == 0 && j.Texts.TrainManifest == Blob{}
}

// abridge drops the details of a job that has succeeded, and keeps its model, job file and final results.
func (j *Job) abridge() {
	j.Recommender = j.HoldsRecords()
	j.TrainManifest, j.TestManifest, j.ValidationManifest, j.About, j.Texts = nil, nil, nil, nil, Texts{Spec: j.Texts.Spec}
	j.DataRoot, j.Shards, j.RequestID, j.MemoryAdvice, j.Cost = "", "", "", "", Job{}.Cost
	j.Checkpoints, j.Abandoned, j.Excluded, j.ExcludedFor = nil, nil, nil, Blame{}
	j.Timing, j.Calibration, j.Turn = Timing{}, Calibration{}, Turn{}
	// Forget the job's client, because no new client can take over a job whose data manifests are gone. This also lets
	// release 0.8 read the short job records that workers keep (see State.Receipt).
	j.Call = Call{}
	j.Callbacks = Callbacks{}
	j.dropOptimizer()
	// If the coordinators lack the model, keep the list of members, because those workers may still have it.
	if !j.LacksModel() {
		j.Members = nil
	}
	if n := len(j.Events); n > archivedEvents+1 {
		j.Events = slices.Concat(j.Events[:1], j.Events[n-archivedEvents:])
	}
	j.History = finalResults(j.History)
}

// finalResults returns the epoch results that describe the final model: the last epoch and, if the job restored its
// best parameters from an earlier epoch, that epoch too.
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

// Recent returns the jobs that are not archived, oldest first. Only jobs that have succeeded are ever archived.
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
	// Ignore the error: a malformed id yields the number 0, which no job has.
	number, _ := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	i, found := slices.BinarySearchFunc(s.archive, number, func(j *Job, n uint64) int { return cmp.Compare(j.Number, n) })
	if !found || s.archive[i].ID != id {
		return nil
	}
	return s.archive[i]
}

// rearchive replaces the archived job that has the same sequence number as j. The argument by lists zero or more
// replacements. If no archived job has that number, the replacements are inserted where such a job would stand.
//
// Clones of the state share the archive's backing array, so every change except an append makes a copy.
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

// HoldsRecords reports whether the job's model contains records of its training data, as a recommender's model does.
// Such a model must be kept as private as the data.
func (j *Job) HoldsRecords() bool {
	var m shard.Manifest
	return j.Recommender || json.Unmarshal(j.TrainManifest, &m) == nil && m.Fit.HoldsRecords()
}
