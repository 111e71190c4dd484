package tune

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Study is a search with its trials.
type Study struct {
	Search *Search
	// Epochs is the length of a trial.
	Epochs int
	// Parallel is the number of trials at a time. It is part of the search: a trial can learn
	// only from those that ended before it began.
	Parallel int
	// File keeps the study; empty: nothing is kept.
	File string
	// Run trains with settings, and calls epoch after each epoch with its result, lower being
	// better. Once its context has ended it stops the training and returns.
	Run func(ctx context.Context, t Trial, epoch func(float64)) (job string, err error)
	// Changed, if not nil, is called whenever a trial has changed, one call at a time.
	Changed func(Trial)

	mu     sync.Mutex // guards trials
	turn   *sync.Cond // of mu: a trial changed
	trials []Trial
	cancel map[int]context.CancelFunc
}

// file is the form in which a study is kept.
type file struct {
	Version int     `json:"version"`
	Search  string  `json:"search"` // hash of what the trials depend on
	Trials  []Trial `json:"trials"`
}

// ErrOther means that the file keeps another search: the user must name another one, or
// remove it.
var ErrOther = errors.New("belongs to another search")

// key identifies the search that trials belong to. More trials may be added to it.
func (s *Study) key(job []byte) string {
	search := *s.Search
	if search.Method != "grid" {
		search.Trials = 0
	}
	h := sha256.Sum256(fmt.Appendf(nil, "%+v %d %d\n%s", search, s.Epochs, s.Parallel, job))
	return hex.EncodeToString(h[:])
}

// load reads the trials that are kept. Those that had not ended begin again.
func (s *Study) load(key string) error {
	if s.File == "" {
		return nil
	}
	text, err := os.ReadFile(s.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var f file
	if err := json.Unmarshal(text, &f); err != nil {
		return fmt.Errorf("%s is damaged; remove it, and the search begins anew: %w", s.File, err)
	}
	if f.Version != 1 || f.Search != key {
		return fmt.Errorf("%s %w: the job, its fields or --parallel changed; remove the file, or name another with --study", s.File, ErrOther)
	}
	if !slices.ContainsFunc(f.Trials, func(t Trial) bool { return t.Done && t.Error == "" }) {
		return nil // what made all fail may have been mended
	}
	for _, t := range f.Trials {
		if !t.Done || t.Number != len(s.trials) {
			break
		}
		s.trials = append(s.trials, t)
	}
	return nil
}

// saveLocked writes the trials.
func (s *Study) saveLocked(key string) error {
	if s.File == "" {
		return nil
	}
	text, err := json.MarshalIndent(file{Version: 1, Search: key, Trials: s.trials}, "", " ")
	if err != nil {
		return err
	}
	return atomicfile.Write(s.File, atomicfile.Bytes(append(bytes.TrimSpace(text), '\n')))
}

// Do runs the trials that are not done yet and returns all. job is the job file that they
// share. After an error of the study, or the end of ctx, the trials so far are kept.
func (s *Study) Do(ctx context.Context, job []byte) ([]Trial, error) {
	key := s.key(job)
	if err := s.load(key); err != nil {
		return nil, err
	}
	s.turn, s.cancel = sync.NewCond(&s.mu), map[int]context.CancelFunc{}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.turn.Broadcast()
	})()
	var running sync.WaitGroup
	for ctx.Err() == nil {
		t, ok := s.next(ctx)
		if !ok {
			break
		}
		running.Go(func() {
			if err := s.train(ctx, t, key); err != nil {
				stop(err)
			}
		})
	}
	running.Wait()
	return s.trials, context.Cause(ctx)
}

// next waits until the next trial may begin. ok is false if there is none.
func (s *Study) next(ctx context.Context) (t Trial, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.trials)
	if n >= s.Search.Trials {
		return t, false
	}
	// Trial n learns from those up to n-Parallel, and begins when they have ended.
	old := max(0, n-s.Parallel+1)
	for slices.ContainsFunc(s.trials[:old], func(t Trial) bool { return !t.Done }) {
		if ctx.Err() != nil {
			return t, false
		}
		s.turn.Wait()
	}
	t = Trial{Number: n, Results: []result{}}
	for f, x := range s.Search.place(n, s.trials[:old]) {
		value, place := s.Search.Fields[f].at(x)
		t.Settings = append(t.Settings, s.Search.Fields[f].Path+"="+value)
		t.Places = append(t.Places, place)
	}
	s.trials = append(s.trials, t)
	return t, true
}

// train runs one trial and keeps what came out.
func (s *Study) train(ctx context.Context, t Trial, key string) error {
	own, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.cancel[t.Number] = cancel
	s.mu.Unlock()
	id, err := s.Run(own, t, func(v float64) {
		s.change(t.Number, func(t *Trial) { t.Results = append(t.Results, result(v)) })
	})
	if ctx.Err() != nil {
		return nil
	}
	s.change(t.Number, func(t *Trial) {
		t.Job, t.Done = id, true
		if err != nil && t.Stopped == 0 {
			t.Error = err.Error()
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	// A stop may be decided after the end: the trials before this one decide on it.
	for !s.settledLocked(t.Number) && ctx.Err() == nil {
		s.turn.Wait()
	}
	return s.saveLocked(key)
}

// settledLocked reports whether it is known if a trial stops at any of its rungs.
func (s *Study) settledLocked(number int) bool {
	t := &s.trials[number]
	for _, r := range rungs(s.Epochs) {
		if t.Stopped > 0 || len(t.Results) < r || !s.Search.Halving {
			return true
		}
		if _, known := stops(s.trials, number, r); !known {
			return false
		}
	}
	return true
}

// change changes a trial, and stops all those that have become worse than others.
func (s *Study) change(number int, f func(*Trial)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.trials[number])
	for i := range s.trials {
		s.judgeLocked(i)
	}
	if s.Changed != nil {
		s.Changed(s.trials[number])
	}
	s.turn.Broadcast()
}

// judgeLocked stops a trial at the first rung where it is worse than others.
func (s *Study) judgeLocked(number int) {
	t := &s.trials[number]
	if !s.Search.Halving || t.Stopped > 0 {
		return
	}
	for _, r := range rungs(s.Epochs) {
		if len(t.Results) < r {
			return
		}
		stop, known := stops(s.trials, number, r)
		if !known {
			return
		}
		if stop {
			t.Stopped = r
			if cancel := s.cancel[number]; cancel != nil {
				cancel()
			}
			return
		}
	}
}

// Best returns the trial with the lowest result among those that went to their end, or nil.
func Best(trials []Trial) *Trial {
	var best *Trial
	for i := range trials {
		t := &trials[i]
		if !t.Done || t.Stopped > 0 || t.Error != "" || math.IsNaN(t.value()) {
			continue
		}
		if best == nil || t.value() < best.value() {
			best = t
		}
	}
	return best
}

// Value returns the best result of a trial.
func (t *Trial) Value() float64 { return t.value() }
