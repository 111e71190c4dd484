package tune

import (
	"context"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Study is a search with its trials.
type Study struct {
	// ID names the study in its runs. Do replaces it with the stored one if it resumes a study.
	ID     string
	Search *Search
	// Job is the canonical job file that the trials share.
	Job []byte
	// Epochs is the length of a trial.
	Epochs int
	// EarlyStop says that the job may deliver the model of an earlier epoch than its last.
	EarlyStop bool
	// Parallel is the number of trials at a time. It is part of the search: a trial can learn
	// only from those that ended before it began.
	Parallel int
	// File stores the study; empty: nothing is stored.
	File string
	// Run trains with the settings of t, and calls epoch with the metric of each epoch. Once its
	// context has ended it stops the training and returns.
	Run func(ctx context.Context, t Trial, epoch func(float64)) (Outcome, error)
	// Digests, if not nil, returns a digest of each file that the trials read, by name. They must
	// not change during the study.
	Digests func(context.Context) (map[string]string, error)
	// IsBaseline, if not nil, reports whether settings leave the job as it is.
	IsBaseline func(settings []string) bool
	// Finished, if not nil, is called for each trial that is done, one call at a time.
	Finished func(Trial)

	data map[string]string // what Digests returned at the start

	mu      sync.Mutex // guards what follows
	changed *sync.Cond // of mu: a trial changed
	report  Report
	cancel  map[int]context.CancelFunc // of running trials
}

// Report holds the trainings of a study.
type Report struct {
	Baseline Trial
	Trials   []Trial
}

// Best returns the complete trial with the lowest result, or the baseline if that is better. It
// returns nil if none is complete.
func (r *Report) Best() (best *Trial) {
	for i := range r.Trials {
		if t := &r.Trials[i]; t.Complete() && (best == nil || t.Result < best.Result) {
			best = t
		}
	}
	if r.Baseline.Complete() && (best == nil || r.Baseline.Result < best.Result) {
		return &r.Baseline
	}
	return best
}

// Do trains the baseline and the trials that are not done yet. After an error, or the end of ctx,
// the trials so far stay in the file.
func (s *Study) Do(ctx context.Context) (*Report, error) {
	if err := s.load(ctx); err != nil {
		return nil, err
	}
	if b := &s.report.Baseline; !b.Complete() || b.Edition != buildinfo.Edition {
		*b = Trial{Number: BaselineNumber, Settings: []string{}, Places: []float64{}, Baseline: true}
		if err := s.trainAlone(ctx, b); err != nil {
			return nil, err
		}
	}
	if err := s.trainTrials(ctx); err != nil {
		return nil, err
	}
	// Another edition's result is not exactly what this build gets from the job file.
	for best := s.report.Best(); best != nil && best.Edition != buildinfo.Edition; best = s.report.Best() {
		if err := s.trainAlone(ctx, best); err != nil {
			return nil, err
		}
	}
	return &s.report, nil
}

// trainAlone trains t to its end, replacing its results. No other trial may be running.
func (s *Study) trainAlone(ctx context.Context, t *Trial) error {
	t.Results, t.Edition = []jobjson.Number{}, buildinfo.Edition
	outcome, failure := s.Run(ctx, *t, func(v float64) { t.Results = append(t.Results, finite(v)) })
	if err := s.checkData(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Outcome = outcome
	return s.finishLocked(t, failure)
}

// trainTrials runs trials until there are enough, or no combination is left.
func (s *Study) trainTrials(ctx context.Context) error {
	s.changed, s.cancel = sync.NewCond(&s.mu), map[int]context.CancelFunc{}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})()
	var running sync.WaitGroup
	for t, ok := s.next(ctx); ok; t, ok = s.next(ctx) {
		running.Go(func() {
			if err := s.train(ctx, t); err != nil {
				stop(err)
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// next waits until the next trial may begin. ok is false if there is none.
func (s *Study) next(ctx context.Context) (t Trial, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.report.Trials)
	if n >= s.Search.Trials {
		return t, false
	}
	// Trial n learns from those up to n-Parallel, and begins when they are done.
	known := max(0, n-s.Parallel+1)
	for ctx.Err() == nil && slices.ContainsFunc(s.report.Trials[:known], func(t Trial) bool { return !t.Done }) {
		s.changed.Wait()
	}
	if ctx.Err() != nil {
		return t, false
	}
	x := s.Search.propose(s.report.Trials, known)
	if x == nil {
		return t, false
	}
	t = Trial{Number: n, Results: []jobjson.Number{}, Edition: buildinfo.Edition}
	t.Settings, t.Places = s.Search.settings(x)
	t.Baseline = s.IsBaseline != nil && s.report.Baseline.Error == "" && s.IsBaseline(t.Settings)
	s.report.Trials = append(s.report.Trials, t)
	return t, true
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
	training, cancel := context.WithCancel(ctx)
	defer cancel()
	s.update(t.Number, func(*Trial) { s.cancel[t.Number] = cancel })
	outcome, failure := s.Run(training, t, func(v float64) {
		s.update(t.Number, func(t *Trial) { t.Results = append(t.Results, finite(v)) })
	})
	if err := s.checkData(ctx); err != nil {
		return err
	}
	s.update(t.Number, func(t *Trial) { t.Outcome, t.ended = outcome, true })
	s.mu.Lock()
	defer s.mu.Unlock()
	for ctx.Err() == nil { // earlier trials may still decide that it counts as stopped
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
	if s.Finished != nil {
		s.Finished(*t)
	}
	return s.saveLocked()
}

// update applies change to a running trial.
func (s *Study) update(number int, change func(*Trial)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.report.Trials[number])
	s.judgeLocked()
}

// judgeLocked stops the running trials that fail at a rung, and wakes whoever waits for a change.
func (s *Study) judgeLocked() {
	for i := range s.report.Trials {
		if t := &s.report.Trials[i]; !t.Done && t.Stopped == 0 {
			if t.Stopped, _ = judge(s.report.Trials, i, s.rungs()); t.Stopped > 0 {
				s.cancel[i]()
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
