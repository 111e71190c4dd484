package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// This file holds the state of hyperparameter searches. The leader chooses and ranks the trials. The state only records
// those decisions, so that the next leader can continue from them.
//
//	StartSearch --> running --EndSearch--> succeeded, failed
//	                   +-------Cancel----> cancelled
//
// Each trial is recorded when it is chosen (RecordTrial), gets one job (Submit), and is recorded again when it is done.
// The jobs of a search cannot be deleted while the search is running. Afterwards, the job of the best trial is kept
// like any other job that has succeeded.

const (
	// MaxTrials is the maximum number of trials in a search, not counting the baseline trial.
	MaxTrials = 1000
	// MaxEndedSearches is the number of ended searches that are kept; the earliest to end are dropped first.
	MaxEndedSearches = 100
)

// ErrNoSearch means that no search has the given id. The user should check the list of searches.
var ErrNoSearch = errors.New("no such search")

// Search is a hyperparameter search. Like a *Job, a *Search that State returned never changes.
type Search struct {
	ID     string `json:"id"`
	Number uint64 `json:"number"` // Searches and jobs are numbered from the same counter.
	StartSearch

	Phase  Phase         `json:"phase"`            // Running, Succeeded, Failed or Cancelled
	Error  string        `json:"error,omitempty"`  // Error says why the search failed, or who cancelled it.
	Trials []SearchTrial `json:"trials,omitempty"` // The first trial is the baseline.
	// Best is the id of the job that trained the best completed trial. It is empty if no trial has completed, or if the
	// search was recovered after a restore and that id now belongs to an unrelated job.
	Best string `json:"best,omitempty"`

	SubmittedAt time.Time `json:"submitted_at"`
	EndedAt     time.Time `json:"ended_at,omitzero"`
	// EndedAfter is the value of the cluster's elapsed-time counter (see [Pass]) when the search ended.
	EndedAfter time.Duration `json:"ended_after,omitempty"`
}

// SearchTrial is one training run within a hyperparameter search.
type SearchTrial struct {
	// Record holds the trial's hyperparameters and results, in an encoding that the leader chooses.
	Record []byte `json:"record"`
	Done   bool   `json:"done,omitempty"`
	// Job is the id of the job that trains the trial. It is empty if the trial has no job.
	Job string `json:"job,omitempty"`
}

// Search returns the search with this id, or ErrNoSearch.
func (s *State) Search(id string) (*Search, error) {
	if h, ok := s.searches[id]; ok {
		return h, nil
	}
	return nil, fmt.Errorf("search %q: %w; `lockstep searches` lists all searches", id, ErrNoSearch)
}

// Searches returns all searches, oldest first.
func (s *State) Searches() []*Search {
	return slices.SortedFunc(maps.Values(s.searches), func(a, b *Search) int { return cmp.Compare(a.Number, b.Number) })
}

// changeSearch applies f to a copy of a running search, and stores the copy unless f returns an error.
func (s *State) changeSearch(id string, f func(*Search) error) (string, error) {
	old, err := s.Search(id)
	if err != nil {
		return "", err
	}
	if old.Phase.Ended() {
		return "", fmt.Errorf("search %s: %w: the search has already ended (%s)", id, ErrPhase, old.Phase)
	}
	h := *old
	h.Trials = slices.Clone(h.Trials)
	if err := f(&h); err != nil {
		return "", fmt.Errorf("search %s: %w", id, err)
	}
	s.searches[id] = &h
	return id, nil
}

// searching reports whether j is a trial of a search that still runs.
func (s *State) searching(j *Job) bool {
	h := s.searches[j.Search]
	return h != nil && !h.Phase.Ended()
}

// StartSearch starts a hyperparameter search that has passed validation.
//
// If a search with the same request id exists, Apply returns the id of that search. If that search has a different
// owner or request, Apply returns ErrInvalid.
type StartSearch struct {
	RequestID string `json:"request_id,omitempty"`
	Name      string `json:"name"`
	// Owner is the user who submits the search, or empty if the user is unknown. Role is the role in the user's
	// certificate, which determines the files that the trials may read.
	Owner string `json:"owner,omitempty"`
	Role  string `json:"role,omitempty"`
	// Request is the user's search request, in an encoding that the leader chooses.
	Request []byte `json:"request"`
	// Spec is the job file of the baseline trial, with all defaults filled in, as canonical YAML.
	Spec       []byte `json:"spec"`
	MinWorkers int    `json:"min_workers"`
	// Texts refers to the blobs that hold Request or Spec, if those are too large to keep in the replicated state.
	Texts Texts `json:"texts,omitzero"`
	// Data identifies the version of the named dataset that the trials use, such as "clothes@2". It is empty for other
	// data.
	Data string `json:"data,omitempty"`
	// Uploads lists the ids of the uploaded data that the coordinators must keep for the trials.
	Uploads []string `json:"uploads,omitempty"`
	// Planned is the number of trials to run. Metric is the metric by which the trials are ranked, and Split is the
	// data split on which it is measured.
	Planned  int    `json:"planned"`
	Metric   string `json:"metric"`
	Split    string `json:"split"`
	Maximize bool   `json:"maximize,omitempty"`
	// DefaultPrecision is true unless release 0.6 or older began the search. Only a leader of release 0.12 reads it.
	DefaultPrecision bool `json:"default_precision,omitempty"`
}

func (*StartSearch) kind() string { return "start_search" }

func (o *StartSearch) apply(s *State, c Command) (string, error) {
	if o.Name == "" {
		return "", fmt.Errorf("%w: the search has no name", ErrInvalid)
	}
	if o.Planned < 1 || o.Planned > MaxTrials {
		return "", fmt.Errorf("%w: the search %q has %d trials, but it must have 1 to %d trials", ErrInvalid, o.Name, o.Planned, MaxTrials)
	}
	var ended []*Search
	running := 0
	for _, h := range s.Searches() {
		switch {
		case o.RequestID != "" && h.RequestID == o.RequestID:
			return o.repeat(h)
		case h.Phase.Ended():
			ended = append(ended, h)
		case h.Owner == o.Owner:
			running++
		}
	}
	if err := cmp.Or(s.hasData(o.Data), s.admits(o.Owner, o.MinWorkers)); err != nil {
		return "", err
	}
	if n := s.limitOf(o.Owner).Jobs; n != nil && running >= *n {
		return "", fmt.Errorf("%w: %s may have only %s at once, and each running search counts as a job: %s",
			ErrLimit, o.Owner, count(*n, "job"), limitAdvice(*n, "cancel a search or wait for it to end"))
	}
	// In log version 1, starting a search also dropped old searches. In later versions, Plan decides that.
	for i := 0; c.version1 && i < len(ended)-MaxEndedSearches; i++ {
		delete(s.searches, ended[i].ID)
	}
	s.last++
	id := fmt.Sprintf("%s-search-%d", o.Name, s.last)
	s.searches[id] = &Search{ID: id, Number: s.last, StartSearch: *o, Phase: Running, SubmittedAt: c.At}
	return id, nil
}

// repeat handles a StartSearch that is sent again after its request id has already started a search, h. It returns that
// search's id if both requests have the same content, and an error otherwise.
func (o *StartSearch) repeat(h *Search) (string, error) {
	if o.Owner == h.Owner && o.request().Blob() == h.request().Blob() {
		return h.ID, nil
	}
	return "", fmt.Errorf("%w: request id %.100q was already used for search %s, which has a different job file, data or owner; "+
		"use a new request id, or an empty one",
		ErrInvalid, o.RequestID, h.ID)
}

// RecordTrial records the next trial of a search, or the results of an earlier one. A trial that
// is done never changes.
type RecordTrial struct {
	Search string `json:"search"`
	Trial  int    `json:"trial"` // index in Search.Trials
	Record []byte `json:"record"`
	Done   bool   `json:"done,omitempty"`
	// Best is the job id of the best trial so far. If it is empty, the search keeps its previous best job.
	Best string `json:"best,omitempty"`
}

func (*RecordTrial) kind() string { return "record_trial" }

func (o *RecordTrial) apply(s *State, _ Command) (string, error) {
	return s.changeSearch(o.Search, func(h *Search) error {
		if o.Trial < 0 || o.Trial > min(len(h.Trials), h.Planned) {
			return fmt.Errorf("%w: trial %d cannot be recorded yet, because the search has recorded only %d of its %d trials", ErrInvalid, o.Trial, len(h.Trials), h.Planned)
		}
		if o.Trial == len(h.Trials) {
			h.Trials = append(h.Trials, SearchTrial{})
		}
		if t := &h.Trials[o.Trial]; !t.Done {
			t.Record, t.Done, h.Best = o.Record, o.Done, cmp.Or(o.Best, h.Best)
		}
		return nil
	})
}

// submitTrial queues the job for a trial of a search. If the trial already has a job, it returns the id of that job.
func (o *Submit) submitTrial(s *State, c Command) (job string, err error) {
	_, err = s.changeSearch(o.Search, func(h *Search) (err error) {
		if o.Trial < 0 || o.Trial >= len(h.Trials) {
			return fmt.Errorf("%w: the search has no record of trial %d", ErrInvalid, o.Trial)
		}
		t := &h.Trials[o.Trial]
		if s.jobs[t.Job] == nil {
			t.Job, err = o.queue(s, c)
		}
		job = t.Job
		return err
	})
	return job, err
}

// EndSearch ends a search whose trials are done, or that cannot continue.
type EndSearch struct {
	Search string `json:"search"`
	// Error explains why the search has no best trial. It is empty if the search has succeeded.
	Error string `json:"error,omitempty"`
}

func (*EndSearch) kind() string { return "end_search" }

func (o *EndSearch) apply(s *State, c Command) (string, error) {
	if o.Error != "" {
		return s.endSearch(c, o.Search, Failed, strings.ToValidUTF8(o.Error[:min(len(o.Error), maxMessage)], ""))
	}
	return s.endSearch(c, o.Search, Succeeded, "")
}

// endSearch moves a search to the final phase p, and cancels its unfinished jobs.
func (s *State) endSearch(c Command, id string, p Phase, failure string) (string, error) {
	reason := "cancelled with its search"
	if p == Cancelled && failure != "" {
		reason = "its search was " + failure
	}
	return s.changeSearch(id, func(h *Search) error {
		h.Phase, h.Error, h.EndedAt, h.EndedAfter = p, failure, c.At, s.passed
		for _, t := range h.Trials {
			if j := s.jobs[t.Job]; j != nil && !j.Phase.Ended() {
				// Ignore the error: cancelling an unfinished job cannot fail.
				_, _ = (&Cancel{Job: j.ID, Reason: reason}).apply(s, c)
			}
		}
		return nil
	})
}

// deleteSearch removes an ended search together with its ended jobs. If keepBest is set, it removes only the jobs of
// the losing trials.
func (s *State) deleteSearch(h *Search, keepBest bool) (string, error) {
	if !h.Phase.Ended() {
		return "", fmt.Errorf("%w: %s cannot be deleted while it is %s; cancel it first", ErrPhase, h.ID, h.Phase)
	}
	for _, t := range h.Trials {
		if j := s.jobs[t.Job]; j != nil && j.Phase.Ended() && (!keepBest || s.losing(j)) {
			s.forget(j)
		}
	}
	delete(s.searches, h.ID)
	s.discard(h.ID) // Remember the deletion, so that repeating the Delete is not an error.
	return h.ID, nil
}
