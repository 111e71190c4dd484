package graph

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// QuantizeConcurrently is like [Store.Quantize], but gives each thread whole matrices, so that reading them is parallel
// too. That shortens the start of inference. Trainers do not use it, because their memory estimate allows for reading
// only one matrix at a time.
func (s *Store) QuantizeConcurrently(eng *tensor.Engine) error {
	q := &quantizing{store: s, errs: make([]error, len(s.Plan.Params))}
	for j := range s.Plan.Params {
		// Quantize the matrices that are loaded whole one at a time, or else every thread would hold one in memory.
		if _, ok := s.streams[j].(wholeLoader); !ok {
			q.order = append(q.order, j)
		} else if err := s.quantize(eng, j); err != nil {
			return err
		}
	}

	// Begin with the largest matrices, so that no thread is left with one of them at the end.
	slices.SortFunc(q.order, func(a, b int) int { return cmp.Compare(s.Plan.Params[b].Size(), s.Plan.Params[a].Size()) })

	eng.Parallel(q, eng.Threads(), math.MaxInt32)
	return cmp.Or(q.errs...)
}

// wholeLoader is a Stream that holds its whole tensor in memory while it is read, such as a weight that is transposed
// or into which an adapter is merged.
type wholeLoader interface{ LoadsWhole() }

// quantizing is the queue of parameters from which the threads of QuantizeConcurrently take their work.
type quantizing struct {
	store *Store
	order []int
	taken atomic.Int64 // the number of elements of order that threads have taken
	errs  []error      // indexed by parameter
}

// Run implements tensor.Tasks.
func (q *quantizing) Run(eng *tensor.Engine, _ int) {
	for i := q.taken.Add(1); i <= int64(len(q.order)); i = q.taken.Add(1) {
		j := q.order[i-1]
		q.errs[j] = q.store.quantize(eng, j)
	}
}
