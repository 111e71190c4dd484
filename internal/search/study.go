package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// DefaultParallel is the default of Study.Parallel. It is a constant, so that Bayesian search chooses the same trials
// on any number of workers.
const DefaultParallel = 4

// ErrStopped is the cancellation cause of a trial's context when successive halving stops the trial. The Run callback
// should then cancel the training.
var ErrStopped = errors.New("stopped by successive halving")

// Study runs a hyperparameter search and tracks its trials.
type Study struct {
	// Origin says how the search began. It is recorded in the study file.
	Origin Origin
	// KeepsStored makes Do continue the trials in File even if the hash of their search differs, provided that they suit
	// the search's fields. That hash cannot be recomputed for a study of release 0.12 or older, so the caller must have
	// checked that the job is the same.
	KeepsStored bool
	// ID identifies the study in the recorded runs of its trials. When Do resumes a study, it replaces ID with the
	// stored value.
	ID     string
	Search *Search
	// Job is the canonical job file that the trials share.
	Job []byte
	// Epochs is the number of epochs in a complete trial.
	Epochs int
	// EarlyStop is true if the job may deliver the model of an earlier epoch than its last.
	EarlyStop bool
	// Parallel is the maximum number of concurrent trials. It affects the results of a Bayesian search, because a trial
	// learns only from the trials that must have ended before it began. For Bayesian search, 0 means the value of the
	// stored study, or else DefaultParallel. For the other methods, 0 means no limit.
	Parallel int
	// Workers, if not nil, returns the current number of workers, which also limits the number of concurrent trials.
	Workers func() int
	// File is the path at which the study is stored. If it is empty, nothing is stored.
	File string
	// Run trains one trial, and passes the metric of each epoch to the epoch callback. When its context ends, it must
	// stop the training and return.
	Run func(ctx context.Context, t Trial, epoch func(float64)) (Outcome, error)
	// Digests, if not nil, returns the digest of each file that the trials read, keyed by file name. The files must not
	// change during the study.
	Digests func(context.Context) (map[string]string, error)
	// IsBaseline, if not nil, reports whether a trial's --set overrides leave the job unchanged.
	IsBaseline func(settings []string) bool
	// Finished, if not nil, is called for each trial that is done, one call at a time.
	Finished func(Trial)

	// Record, if not nil, stores a trial when it has been chosen and when it is done, one call at a
	// time. An error ends the study.
	Record func(Trial) error

	data           map[string]string // the digest of each data file when the study began, keyed by file name
	storedParallel int               // the value of Parallel in the stored study, or 0 if there is none

	mu      mutex      // guards the fields below
	changed *sync.Cond // signaled when any trial changes
	report  Report
	cancel  map[int]context.CancelCauseFunc // cancels each running trial, by trial number
}

// Do runs the study, resuming from File if that exists. It trains the baseline and all trials that are not done yet.
// After an error or cancellation, the trials so far remain in the file.
func (s *Study) Do(ctx context.Context) (*Report, error) {
	if err := s.load(ctx); err != nil {
		return nil, err
	}
	if b := &s.report.Baseline; !b.Complete() || b.Edition < edition.First {
		*b = Trial{}
	}
	if _, err := s.Continue(ctx, s.report); err != nil {
		return nil, err
	}
	// The best trial may have been computed with a version of the numerics (an edition) that this build no longer
	// supports. If so, train it again. Otherwise the reported result would differ from what the winner's job file now
	// produces.
	for best := s.report.Best(); best != nil && best.Edition < edition.First; best = s.report.Best() {
		if err := s.trainAlone(ctx, best); err != nil {
			return nil, err
		}
	}
	return &s.report, nil
}

// Continue runs the study like Do, but resumes from the trials that Record has stored. Unfinished trials keep their
// settings, and Run must report all of their epochs again.
func (s *Study) Continue(ctx context.Context, from Report) (*Report, error) {
	s.report = from
	if b := &s.report.Baseline; !b.Done {
		*b = Trial{Number: BaselineNumber, Settings: []string{}, Places: []float64{}, Baseline: true}
		if err := s.record(*b); err != nil {
			return nil, err
		}
		if err := s.trainAlone(ctx, b); err != nil {
			return nil, err
		}
	}
	return &s.report, s.trainTrials(ctx)
}

func (s *Study) record(t Trial) error {
	if s.Record == nil {
		return nil
	}
	return s.Record(t)
}

// parallel returns the Parallel setting. If that is 0, it returns the value of the stored study, or else the default. A
// Bayesian search uses this number to decide which earlier trials a new trial learns from.
func (s *Study) parallel() int { return cmp.Or(s.Parallel, s.storedParallel, DefaultParallel) }

// concurrency returns the number of trials that may run at a time.
func (s *Study) concurrency() int {
	n := s.Search.Trials
	if s.Parallel > 0 || s.Search.Method == "bayes" {
		n = min(n, s.parallel())
	}
	if s.Workers != nil {
		n = min(n, max(s.Workers(), 1))
	}
	return n
}

// WorkersFor returns how many of the available workers a trial may use, so that concurrent trials get their share. The
// baseline (the unchanged job) runs alone and gets all workers. The last trials get more workers, because no further
// trials need them.
func (s *Study) WorkersFor(t Trial, workers int) int {
	if t.Baseline {
		return workers
	}
	n := max(min(s.concurrency(), s.Search.Trials-t.Number), 1)
	return (workers + n - 1) / n
}

// trainAlone trains a trial to completion and replaces its results. No other trial may be running.
func (s *Study) trainAlone(ctx context.Context, t *Trial) error {
	t.Results, t.Edition = []jobjson.Number{}, edition.Newest
	outcome, failure := s.Run(ctx, *t, func(v float64) { t.Results = append(t.Results, finite(v)) })
	if err := s.checkData(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Outcome = outcome
	return s.finishLocked(t, failure)
}

// trainTrials runs trials until the search has its requested number, or every combination of hyperparameter values has
// been tried.
func (s *Study) trainTrials(ctx context.Context) error {
	changed := sync.NewCond(&s.mu) // Use a local variable, because the callback below may outlive this call.
	s.changed, s.cancel = changed, map[int]context.CancelCauseFunc{}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		changed.Broadcast()
	})()
	var running sync.WaitGroup
	start := func(t Trial) {
		running.Go(func() {
			if err := s.train(ctx, t); err != nil {
				stop(err)
			}
		})
	}

	// Restart the unfinished trials of a resumed study before choosing new ones.
	for _, t := range slices.Clone(s.report.Trials) {
		if !t.Done {
			start(t)
		}
	}
	for {
		t, err := s.next(ctx)
		if err != nil {
			stop(err)
		}
		if err != nil || t == nil {
			running.Wait()
			return context.Cause(ctx)
		}
		start(*t)
	}
}

// next waits until another trial may begin, chooses its hyperparameter values, and records the trial. It returns nil if
// the search needs no more trials.
func (s *Study) next(ctx context.Context) (*Trial, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.report.Trials)
	if n >= s.Search.Trials {
		return nil, nil
	}
	known := 0 // the number of earlier trials that the new trial learns from and must wait for
	if s.Search.Method == "bayes" {
		known = max(0, n-s.parallel()+1)
	}
	for ctx.Err() == nil && !s.readyLocked(known) {
		s.changed.Wait()
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	x := s.Search.propose(s.report.Trials, known)
	if x == nil {
		return nil, nil
	}
	t := Trial{Number: n, Results: []jobjson.Number{}, Edition: edition.Newest}
	t.Settings, t.Places = s.Search.settings(x)
	t.Baseline = s.IsBaseline != nil && s.report.Baseline.Error == "" && s.IsBaseline(t.Settings)
	s.report.Trials = append(s.report.Trials, t)
	return &t, s.record(t)
}

// readyLocked reports whether a new trial may start. The trials that it learns from, those numbered 0 to known-1, must
// be done. In addition, fewer trials must be running than the concurrency limit allows.
func (s *Study) readyLocked(known int) bool {
	running := 0
	for i, t := range s.report.Trials {
		if !t.Done && i < known {
			return false
		}
		if !t.Done && !t.ended {
			running++
		}
	}
	return running < s.concurrency()
}

// train runs one trial, subject to successive halving, and stores it.
func (s *Study) train(ctx context.Context, t Trial) error {
	if t.Baseline {
		s.mu.Lock()
		defer s.mu.Unlock()
		own := &s.report.Trials[t.Number]
		own.Results, own.Outcome = s.report.Baseline.Results, s.report.Baseline.Outcome
		defer s.judgeLocked()
		return s.finishLocked(own, nil)
	}
	training, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.mu.Lock()
	s.cancel[t.Number] = cancel
	s.mu.Unlock()
	outcome, failure := s.Run(training, t, func(v float64) { s.addEpoch(t.Number, v) })
	if err := s.checkData(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Trials[t.Number].Outcome, s.report.Trials[t.Number].ended = outcome, true
	s.judgeLocked()
	// Successive halving compares this trial with the earlier ones. Wait until they have trained enough epochs to
	// decide whether this trial counts as stopped.
	for ctx.Err() == nil {
		if _, decided := judge(s.report.Trials, t.Number, s.rungs()); decided || s.report.Trials[t.Number].Stopped > 0 {
			defer s.changed.Broadcast()
			return s.finishLocked(&s.report.Trials[t.Number], failure)
		}
		s.changed.Wait()
	}
	return context.Cause(ctx)
}

// finishLocked marks a trial as done, reports it and stores the study.
func (s *Study) finishLocked(t *Trial, failure error) error {
	t.finish(failure)
	if err := s.record(*t); err != nil {
		return err
	}
	if s.Finished != nil {
		s.Finished(*t)
	}
	return s.saveLocked()
}

// addEpoch adds the result of an epoch to a running trial.
func (s *Study) addEpoch(number int, v float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &s.report.Trials[number]
	t.Results = append(t.Results, finite(v))
	if slices.Contains(s.rungs(), len(t.Results)) {
		s.judgeLocked()
	}
	s.changed.Broadcast() // Workers may have joined, which would allow more trials.
}

// judgeLocked stops the running trials that successive halving eliminates, and wakes the goroutines that wait for a
// trial to change.
func (s *Study) judgeLocked() {
	for i := range s.report.Trials {
		if t := &s.report.Trials[i]; !t.Done && t.Stopped == 0 {
			t.Stopped, _ = judge(s.report.Trials, i, s.rungs())
			if t.Stopped > 0 {
				s.cancel[i](fmt.Errorf("%w after epoch %d", ErrStopped, t.Stopped))
			}
		}
	}
	s.changed.Broadcast()
}

func (s *Study) rungs() []int {
	if !s.Search.Halving {
		return nil
	}
	return rungs(s.Epochs)
}
