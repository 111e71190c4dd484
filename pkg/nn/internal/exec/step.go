package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// Step is the computation of some lanes of a batch.
type Step struct {
	E      *Executor
	Nets   []Network
	Keep   [][]float32
	Batch  *record.Batch
	Train  bool
	Sums   *graph.Accumulator
	Err    error
	recipe func()
	// The rows of the whole batch, and those of them that were computed before the current lanes.
	allRows, rowsBefore int
	// Calibrating means that this evaluation runs the layers in training mode: see calibration.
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

// Targets holds the targets of a batch: Classes or Y, as in Batch.
type Targets struct {
	Classes []int32
	Y       []float32
	// Shares and Others are those of Batch, nil if no records are mixed.
	Shares []float32
	Others []int32
	// Mask is that of Column.
	Mask []float32
}

// Rows is that of nn.Step.
func (s *Step) Rows() int { return s.Batch.Len() }

// Target returns one of the targets of the batch.
func (s *Step) Target(column int) Targets {
	c := s.Batch.Targets[column]
	y := Targets{Classes: c.I32, Y: c.F32, Mask: c.Mask}
	if column == 0 {
		y.Shares, y.Others = s.Batch.Shares, s.Batch.Others
	}
	return y
}

// run applies the recipe to the current lanes. It adds their losses to sums.
func (s *Step) run(sums *graph.Accumulator, train bool) error {
	s.Train, s.Sums, s.Err = train, sums, nil
	for i := range s.Nets {
		s.Nets[i].Forwards, s.Nets[i].Backwards = 0, 0
	}
	s.E.bind(s.Batch)
	if s.Rows() > 0 || s.E.Plan.Gathers() || (train || s.Calibrating) && len(s.E.Back.shared) > 0 { // a rank without records still takes part in exchanges
		s.recipe()
	}
	return s.Err
}

// Fail ends the step with an error, unless it has one.
func (s *Step) Fail(format string, args ...any) {
	if s.Err == nil {
		s.Err = fmt.Errorf("nn: recipe: "+format, args...)
	}
}
