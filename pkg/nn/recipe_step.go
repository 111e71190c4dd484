package nn

import (
	"fmt"
)

// stepState is the computation of some lanes of a batch.
type stepState struct {
	e      *executor
	nets   []netState
	keep   [][]float32
	batch  *Batch
	train  bool
	sums   *accumulator
	err    error
	recipe func()
	// The rows of the whole batch, and those of them that were computed before the current lanes.
	allRows, rowsBefore int
	// calibrating means that this evaluation runs the layers in training mode: see calibration.
	calibrating bool
}

func (s *stepState) allocate(e *executor) {
	s.e, s.batch, s.nets = e, &e.part.Batch, make([]netState, len(e.plan.nets))
	for i := range s.nets {
		s.nets[i] = netState{s: s, number: i}
	}
	for _, n := range e.plan.nodes {
		if n.Loss {
			s.nets[n.net].layerLoss = e.mem.arena.Float32(e.mem.maxRows)
		}
	}
	for _, n := range e.plan.recipe.Keep {
		s.keep = append(s.keep, e.mem.arena.Float32(e.mem.maxRows*n))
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
func (s *stepState) Rows() int { return s.batch.Len() }

func (s *stepState) target(column int) Targets {
	c := s.batch.Targets[column]
	y := Targets{Classes: c.I32, Y: c.F32, Mask: c.Mask}
	if column == 0 {
		y.Shares, y.Others = s.batch.Shares, s.batch.Others
	}
	return y
}

// run applies the recipe to the current lanes. It adds their losses to sums.
func (s *stepState) run(sums *accumulator, train bool) error {
	s.train, s.sums, s.err = train, sums, nil
	for i := range s.nets {
		s.nets[i].forwards, s.nets[i].backwards = 0, 0
	}
	s.e.bind(s.batch)
	if s.Rows() > 0 || s.e.plan.towers != nil || (train || s.calibrating) && len(s.e.back.shared) > 0 { // a rank without records still takes part in exchanges
		s.recipe()
	}
	return s.err
}

func (s *stepState) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("nn: recipe: "+format, args...)
	}
}
