package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file decides how long jobs are kept after they have ended.
//
//	succeeded                         archived after MaxEnded later ones; deleted only by a user, or by View.KeepFor
//	failed, cancelled, losing trial   the last MaxEnded are kept; the user who has the most loses jobs first

// maxExpiries limits the number of expired jobs that one call of Plan deletes. The limit matters when --keep-for is
// first set, because all old jobs then expire at once.
const maxExpiries = 100

// retention holds the working state of the function retain, which decides which ended jobs are archived or deleted.
type retention struct {
	state     *State
	keep      time.Duration // how long ended jobs are kept; see View.KeepFor
	decisions []Decision
}

// retain decides which jobs and searches are archived or deleted.
func retain(s *State, recent []*Job, keep time.Duration) []Decision {
	r := &retention{state: s, keep: keep}
	var models, expendable []*Job
	for _, j := range recent {
		// A trial whose search still exists expires together with that search.
		listed := j.Search != "" && r.state.searches[j.Search] != nil
		switch {
		case !j.Phase.Ended() || listed && r.state.searching(j):
		case !listed && r.expired(j.EndedAfter):
			r.expire(&Delete{Job: j.ID}, j.EndedAfter)
		case j.Phase != Succeeded || listed && r.state.losing(j):
			expendable = append(expendable, j)
		case !listed:
			models = append(models, j)
		}
	}
	if excess := len(models) - MaxEnded; excess > 0 {
		slices.SortFunc(models, byEnd)
		for _, j := range models[:excess] {
			r.decisions = append(r.decisions, Decision{j.ID, fmt.Sprintf("%d jobs have succeeded since; its model stays", MaxEnded), &Archive{Job: j.ID}})
		}
	}
	r.deleteExcess(expendable)
	for i := 0; keep > 0 && i < len(r.state.archive); i++ {
		if j := r.state.archive[i]; r.expired(j.EndedAfter) {
			r.expire(&Delete{Job: j.ID}, j.EndedAfter)
		}
	}
	r.retainSearches()
	return r.decisions
}

func byEnd(a, b *Job) int { return cmp.Or(a.EndedAt.Compare(b.EndedAt), byNumber(a, b)) }

// deleteExcess deletes failed jobs, cancelled jobs and the losing trials of searches until only MaxEnded of them
// remain. Each deletion hits the user who has the most such jobs. Among a user's jobs, losing trials go first, and then
// the jobs that ended earliest.
func (r *retention) deleteExcess(jobs []*Job) {
	if len(jobs) <= MaxEnded {
		return
	}
	slices.SortFunc(jobs, func(a, b *Job) int { return cmp.Or(falseFirst(!r.state.losing(a), !r.state.losing(b)), byEnd(a, b)) })
	// For each job, count how many of the same owner's jobs come after it in the order of deletion.
	later, seen := map[*Job]int{}, map[string]int{}
	for _, j := range slices.Backward(jobs) {
		later[j] = seen[j.Owner]
		seen[j.Owner]++
	}
	slices.SortStableFunc(jobs, func(a, b *Job) int { return cmp.Compare(later[b], later[a]) })
	for _, j := range jobs[:len(jobs)-MaxEnded] {
		r.decisions = append(r.decisions, Decision{j.ID, fmt.Sprintf("only %d failed and cancelled jobs and losing trials are kept", MaxEnded), &Delete{Job: j.ID}})
	}
}

// falseFirst compares two booleans for sorting, with false before true.
func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// retainSearches deletes the ended searches that have expired, and the oldest ones beyond MaxEndedSearches. It keeps
// the best job of each.
func (r *retention) retainSearches() {
	var ended []*Search
	for _, h := range r.state.Searches() {
		if h.Phase.Ended() && !r.expire(&Delete{Job: h.ID, KeepBest: true}, h.EndedAfter) {
			ended = append(ended, h)
		}
	}
	slices.SortStableFunc(ended, func(a, b *Search) int { return a.EndedAt.Compare(b.EndedAt) })
	for _, h := range ended[:max(len(ended)-MaxEndedSearches, 0)] {
		r.decisions = append(r.decisions, Decision{h.ID, fmt.Sprintf("only %d searches that have ended are kept; its best job stays", MaxEndedSearches), &Delete{Job: h.ID, KeepBest: true}})
	}
}

func (r *retention) expired(endedAfter time.Duration) bool {
	return r.keep > 0 && r.state.passed-endedAfter >= r.keep
}

// expire reports whether an ended job or search is older than the retention period. If it is, expire also adds the
// given Delete operation to the decisions, unless this call of Plan has already deleted maxExpiries expired jobs.
func (r *retention) expire(op *Delete, endedAfter time.Duration) bool {
	if !r.expired(endedAfter) {
		return false
	}
	if len(r.decisions) < maxExpiries {
		r.decisions = append(r.decisions, Decision{op.Job, fmt.Sprintf("it ended more than %s ago (--keep-for)", r.keep), op})
	}
	return true
}

// losing reports whether job j was a trial in a finished hyperparameter search, was not the best trial, and has not
// been resumed since.
func (s *State) losing(j *Job) bool {
	h := s.searches[j.Search]
	return h != nil && h.Phase.Ended() && h.Best != j.ID && j.Phase.Ended() && !j.EndedAt.After(h.EndedAt)
}

// LosingTrials returns the jobs that lost a hyperparameter search and still have files on the coordinators, in the
// order in which they ended. They are deleted when the disk space is needed.
func (s *State) LosingTrials() []*Job {
	trials := slices.DeleteFunc(s.Recent(), func(j *Job) bool { return !s.losing(j) || j.StoredBytes() == 0 })
	slices.SortFunc(trials, byEnd)
	return trials
}

// StoredBytes returns the size of the job's files on the coordinators, excluding shared base weights and buffered
// batches.
func (j *Job) StoredBytes() (bytes int64) {
	all := j.Blobs()
	for _, b := range slices.Compact(all[:len(all)-len(j.Feed.Shards)]) {
		if !slices.Contains(j.BaseBlobs(), b) {
			bytes += b.Size
		}
	}
	return bytes
}

// retireAsVersion1 reproduces a side effect that Submit had in log version 1: if more than MaxEnded jobs have ended, it
// drops the one with the lowest number. That job's files were deleted at the time, so replaying the log must not bring
// the job back.
func (s *State) retireAsVersion1() {
	var oldest *Job
	ended := 0
	for _, j := range s.jobs {
		if h := s.searches[j.Search]; !j.Phase.Ended() || h != nil && (!h.Phase.Ended() || h.Best == j.ID) {
			continue
		}
		ended++
		if oldest == nil || j.Number < oldest.Number {
			oldest = j
		}
	}
	if ended > MaxEnded {
		s.forget(oldest)
	}
}
