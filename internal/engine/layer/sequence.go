package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// SequenceMode specifies how a layer handles inputs of variable length. Such inputs are packed: the positions of all
// records are stored one after another without padding, and [Pass.Offsets] gives the record boundaries.
type SequenceMode int

const (
	// FixedLength layers reject inputs of variable length.
	FixedLength SequenceMode = iota
	// PerPosition layers treat every position as a separate record. Pass.Rows and Pass.Lane then count positions, and
	// all sizes in Fitted except Out are per position.
	PerPosition
	// KeepsLength layers read whole sequences and return sequences of the same lengths.
	KeepsLength
	// PoolsLength layers read whole sequences and return a value of fixed size.
	PoolsLength
)

// Positionwise wraps the layer kind k so that it also accepts inputs of variable length. The layer is then applied to
// every position as if it were a separate record. Use it for layers that never mix positions.
func Positionwise(k LayerKind) LayerKind {
	fit := k.Fit
	k.Fit = func(s *Site) Fitted {
		if !s.variable() {
			return fit(s)
		}
		position := *s
		position.In = nil
		if slices.ContainsFunc(s.In, func(v record.Value) bool { return !v.Variable }) {
			s.Fail("from", "%s cannot combine a sequence of variable length with a value of fixed size; pool the sequence with sequence_pool", k.Name)
			return Fitted{}
		}
		for _, v := range s.In {
			position.In = append(position.In, record.Value{Shape: v.Shape[1:], Tokens: v.Tokens})
		}
		position.positions = s.In[0].Shape[0]
		f := fit(&position)
		f.Out, f.Sequence = slices.Concat(s.In[0].Shape[:1], f.Out), PerPosition
		return f
	}
	return k
}

func positionwise(kinds ...LayerKind) []LayerKind {
	for i, k := range kinds {
		kinds[i] = Positionwise(k)
	}
	return kinds
}

// variable reports whether any of the layer's inputs has a variable length.
func (s *Site) variable() bool {
	return slices.ContainsFunc(s.In, func(v record.Value) bool { return v.Variable })
}

// axis returns the layer's "axis" field as an index into an input with the given number of axes, where -1 selects the
// last axis. A layer that is applied to each position separately does not see the position axis, so its index is one
// lower.
func (s *Site) axis(kind string, axes int) int {
	axis := s.Int("axis")
	switch {
	case axis < 0:
		return axes - 1
	case s.positions == 0:
		return axis
	case axis == 0:
		s.Fail("axis", "%s cannot work along axis 0, because that axis has a variable length; use axis -1 for the features", kind)
		return 0
	}
	return axis - 1
}

// span returns the first position and the length of record r in the first input. It works for both fixed and variable
// lengths.
func (p *Pass) span(r int) (start, n int) {
	if offsets := p.v.Offsets; offsets != nil {
		return offsets[r], offsets[r+1] - offsets[r]
	}
	return r * p.v.Node.Steps, p.v.Node.Steps
}

// positions returns the total number of sequence positions in the first input, over all records.
func (p *Pass) positions() int {
	start, n := p.span(p.Rows() - 1)
	return start + n
}

// Resize returns a function that maps the sequence lengths of a layer's input to the lengths of its output. It returns
// nil if the layer does not change the lengths.
func Resize(f *Fitted) func(lengths []int) []int { return f.resize }
