package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// Step holds the state of a recipe while it computes some or all lanes (slices) of a batch.
type Step struct {
	E      *Executor
	Nets   []Network
	Keep   [][]float32
	Batch  *record.Batch
	Train  bool
	Sums   *graph.Accumulator
	Err    error
	recipe func()
	// allRows is the number of records in the whole batch, and rowsBefore is the number of them that were computed
	// before the current part of the batch. Both are used to report progress.
	allRows, rowsBefore int
	// Calibrating is set while the moving average of the parameters is run to measure its own running statistics. The
	// layers then work in training mode, but no backward pass follows.
	Calibrating bool
}

func (s *Step) allocate(e *Executor) {
	s.E, s.Batch, s.Nets = e, &e.Part.Batch, make([]Network, len(e.Plan.Nets))
	for i := range s.Nets {
		s.Nets[i] = Network{S: s, Number: i}
	}
	for _, n := range e.Plan.Nodes {
		if n.Loss {
			s.Nets[n.Net].LayerLoss = e.Mem.Arena.Float32(e.Mem.maxRows)
		}
	}
	for _, n := range e.Plan.Recipe.Keep {
		s.Keep = append(s.Keep, e.Mem.Arena.Float32(e.Mem.maxRows*n))
	}
}

// Targets holds the targets of a batch. As in Batch, class targets are in Classes, and numeric targets are in Y.
type Targets struct {
	Classes []int32
	Y       []float32
	// Shares and Others describe mixup, which blends each record with another one. They have the same meaning as the
	// fields of Batch with these names, and are nil if no records are blended.
	Shares []float32
	Others []int32
	// Mask holds the weights of the targets in the loss, as in Column.Mask. It may be nil.
	Mask []float32
}

// Rows returns the number of records that are currently being computed.
func (s *Step) Rows() int { return s.Batch.Len() }

// Target returns the batch's target with the given index.
func (s *Step) Target(column int) Targets {
	c := s.Batch.Targets[column]
	y := Targets{Classes: c.I32, Y: c.F32, Mask: c.Mask}
	if column == 0 {
		y.Shares, y.Others = s.Batch.Shares, s.Batch.Others
	}
	return y
}

// run applies the recipe to the current lanes of the batch, and adds their losses and metrics to sums.
func (s *Step) run(sums *graph.Accumulator, train bool) error {
	s.Train, s.Sums, s.Err = train, sums, nil
	for i := range s.Nets {
		s.Nets[i].Forwards, s.Nets[i].Backwards = 0, 0
	}
	s.E.bind(s.Batch)
	// A rank without records must still run the recipe if the step exchanges data between ranks.
	if s.Rows() > 0 || s.E.Plan.Gathers() || (train || s.Calibrating) && len(s.E.Back.shared) > 0 {
		s.recipe()
	}
	return s.Err
}

// Fail records an error for the step, unless it already has one.
func (s *Step) Fail(format string, args ...any) {
	if s.Err == nil {
		s.Err = fmt.Errorf("nn: recipe: "+format, args...)
	}
}
