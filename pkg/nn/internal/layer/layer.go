package layer

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Layer computes one node of a network. It holds its settings but no buffers: those come
// with the Pass.
type Layer interface {
	// Forward computes p.Y() from p.X(i), p.Rows() rows of each.
	Forward(p *Pass)
	// Backward reads p.DY(), adds to the parameter gradients p.Grad(j) lane by lane, and
	// overwrites every p.DX(i) that is not nil.
	Backward(p *Pass)
}

// Fitted lists what a layer needs at its place in a network.
type Fitted struct {
	Layer Layer
	// Out is the shape of the output for one record.
	Out []int
	// Alias means that the output is the first input with another shape. Layer is then
	// nil.
	Alias bool
	// Params are the parameters, in the order of Pass.Param.
	Params []Param
	// Keep and KeepInts are sizes, in elements per record, of buffers that last from
	// forward to backward: Pass.Keep and Pass.KeepInts.
	Keep, KeepInts []int
	// KeepLanes are sizes, in elements per lane, of buffers that last from forward to
	// backward: Pass.KeepLane.
	KeepLanes []int
	// Scratch is the size, in elements per record, of Pass.Scratch, which lasts for one
	// call only.
	Scratch int
	// Buffers are tensors of the state that are not trained.
	Buffers []Buffer
	// Words is the number of words that the layer has in the stats of every lane:
	// Pass.Words. A layer with words is a Committer.
	Words int
	// shared is the number of words per lane that ranks may gather while they go through
	// the layer: Pass.sharedWords. They first try to add up summed numbers: Pass.fixedSums.
	shared, summed int
	// pooled is the number of results that all ranks compute alike from those exchanges, and keep for Commit.
	pooled int
	// Loss means that the layer adds to the loss: Pass.AddLoss.
	Loss bool
	// Random means that in training the output depends on more than the record, for
	// example on Pass.Stream, although the layer has no trained parameters.
	Random bool
	// Spends means that Backward destroys what Forward kept. Before a second backward
	// pass the network is run forward again.
	Spends bool
	// Drawn means that over the records the output is distributed nearly like normal
	// numbers, so that the layers behind it turn such numbers into new records.
	Drawn bool
	// MACs is the number of multiply-adds per record in the forward pass, for layers that
	// multiply matrices.
	MACs int
	// Sequence says how the layer treats inputs of variable length.
	Sequence SequenceMode
	// resize is set if a layer that is KeepsLength changes the lengths: see Resize.
	resize func(lengths []int) []int
	// Padding is that of the output. If the layer leaves it nil, it follows from the inputs.
	Padding *record.Padding
	// Work is the size of Pass.Work, which lasts for one call and does not grow with the batch.
	Work int

	detached        bool // the gradient with respect to every input is 0
	gradientScratch bool // only the gradients of the parameters need Scratch
}

// Param is one tensor that is trained.
type Param struct {
	// Name is the name within the layer: "weight".
	Name  string
	Shape []int
	// Init chooses the initial values.
	Init Init
	// Uses is the number of times that a backward pass adds to the gradient; 0 means once.
	Uses int
	// Frozen means that the parameter is never trained.
	Frozen bool

	bf16   bool // the layer can read the matrix as bfloat16 or int8: it uses only Pass.gemm and Pass.gather
	lookup bool // it uses only Pass.gather
	// The layer can read the filters (OutC, InC, KH, KW) as an int8 matrix (OutC, KH*KW*InC).
	filters bool
	rows    int // per record that the layer multiplies by the matrix, if it can do that in mixed precision
	// The layer multiplies its input by this many matrices of one shape, which are stacked along the first axis.
	matrices int
}

// Buffer is a tensor of a network that has no gradient.
type Buffer struct {
	Name  string
	Shape []int
	Value float32 // initial value of all elements
}

// Committer is a layer with a state, which may change only when a step is committed.
type Committer interface {
	// Commit updates the buffers from the words that the layer left in the stats of the
	// lanes. All ranks call it with the same words.
	Commit(c *CommitPass)
}

// Size returns the number of elements.
func (p Param) Size() int { return shapes.Size(p.Shape) }

// Site is the place in a network where a layer is to be fitted.
type Site struct {
	// Args holds the layer's fields.
	schema.Args
	// In describes the inputs, at least one.
	In []record.Value

	at Place
	// positions is the maximum length if the layer is fitted to one position of sequences, else 0.
	positions int
}

// Place is what the plan tells a layer besides the exported fields of Site.
type Place struct {
	Input record.Value // of the network; the zero Value unless it is a single feature of fixed size
	// Transposed is the number of inputs that are transposed sequences of variable length: see FitMarked.
	Transposed int
	// Unpooled is that of the feature whose positions the first input has.
	Unpooled int
	// OutputSize is the size that the target asks of this layer, or 0. byRow says that it is that of the last axis.
	OutputSize func() (n int, byRow bool)
	InTurns    bool // a worker may compute its lanes one after the other
	Local      bool // the job has local steps
	Path       string
	Errs       *schema.Errors
	Warnings   *schema.Errors // may be nil
}

// NewSite returns the site of a layer.
func NewSite(a schema.Args, in []record.Value, at Place) *Site { return &Site{Args: a, In: in, at: at} }

// Fail reports why the layer does not fit. field may be empty.
func (s *Site) Fail(field, format string, args ...any) {
	path := s.at.Path
	if field != "" {
		path += "." + field
	}
	s.at.Errs.Addf(path, format, args...)
}

// one checks that the layer has a single input of numbers and returns its shape.
// Otherwise it reports the mistake and returns false.
func (s *Site) one(kind string) ([]int, bool) {
	in, ok := s.single(kind)
	return in, ok && s.floats(kind)
}

// single is one for a layer that also accepts tokens.
func (s *Site) single(kind string) ([]int, bool) {
	if len(s.In) != 1 {
		s.Fail("", "%s reads one input, but from lists %d", kind, len(s.In))
		return nil, false
	}
	return s.In[0].Shape, true
}

// floats checks that all inputs are numbers, not tokens.
func (s *Site) floats(kind string) bool {
	for _, v := range s.In {
		if v.Tokens > 0 {
			s.Fail("", "%s works on numbers, but its input is tokens; put an embedding before it", kind)
			return false
		}
	}
	return true
}

// image checks that the layer has a single input of shape (C, H, W).
func (s *Site) image(kind string) ([]int, bool) {
	in, ok := s.one(kind)
	if !ok {
		return nil, false
	}
	if len(in) != 3 {
		s.Fail("", "%s works on images (channels, height, width), but its input is %s%s", kind, shapes.String(in), imageHint(in))
		return nil, false
	}
	return in, true
}

func imageHint(in []int) string {
	if len(in) == 2 {
		return fmt.Sprintf("; reshape it to [1, %d, %d] first, or to [%[1]d, 1, %[2]d] if its rows are channels", in[0], in[1])
	}
	return ""
}

// pair reads an integers field that holds one number for both axes, or (height, width).
func (s *Site) pair(name string) (h, w int) {
	switch v := s.Ints(name); len(v) {
	case 1:
		return v[0], v[0]
	case 2:
		return v[0], v[1]
	default:
		s.Fail(name, "has %d numbers; give one, or [height, width]", len(v))
		return 1, 1
	}
}

// Detached reports whether a layer passes no gradient to its inputs.
func Detached(f *Fitted) bool { return f.detached }

// ScratchSizes returns the part of Fitted.Scratch that a layer needs in the forward and in the backward pass.
func ScratchSizes(f *Fitted, trained bool) (forward, backward int) {
	switch {
	case !f.gradientScratch:
		return f.Scratch, f.Scratch
	case trained:
		return 0, f.Scratch
	}
	return 0, 0
}

// ReadsBF16 reports whether the layer of a parameter can read it as bfloat16.
func ReadsBF16(p Param) bool { return p.bf16 }

// Multiplies reports whether the layer of a parameter uses it only in matrix products.
func Multiplies(p Param) bool { return p.bf16 && !p.lookup }

// ReadsInt8Filters reports whether the layer of a parameter is a convolution that can read it as int8.
func ReadsInt8Filters(p Param) bool { return p.filters }

// Matrices returns the number of stacked matrices in a parameter, such as the gates of an LSTM or the groups of a
// convolution. It is 0 for other parameters, and for adapters.
func Matrices(p Param) int { return p.matrices }

// MixedRows returns the number of rows per record that the layer of a parameter multiplies by it, or 0 if the
// layer cannot do that in mixed precision.
func MixedRows(p Param) int { return p.rows }
