package objective

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Raw is a custom loss that reads the output and the target of a whole record, which may have unrelated shapes. It
// computes a loss and a divisor for each record. The loss of a batch is
//
//	sum(weight * loss) / sum(weight * divisor)
//
// Both sums are known only after the all-reduce, so the gradient is divided later, by the optimizer. Every job with a
// single loss normalizes its gradient in this way.
type Raw struct {
	program *autodiff.Program // program computes the loss and the divisor of one record.
	x, y    int               // x and y are the numbers of elements per record in the output and in the target.
	// Sum means that training minimizes the sum over the batch, so the gradient is not divided. The reported loss is
	// still a mean, which keeps it comparable between datasets.
	Sum bool
}

const (
	divisorField   = "divisor"
	reductionField = "reduction"
)

func rawFields() []schema.Field {
	return []schema.Field{
		{Name: divisorField, Type: schema.TypeText, Summary: "for a loss with `like: raw`, the name of an operation that computes each record's " +
			"part of the denominator, such as its number of unmasked targets. The loss of a batch is the sum of the records' losses divided by the sum of " +
			"these numbers. They must not be negative, and get no gradient. By default, each record counts as 1"},
		{Name: reductionField, Type: schema.TypeText, Values: []string{"mean", "sum"},
			Summary: "for a loss with `like: raw`, whether training minimizes the mean or the sum over the global batch. The reported loss is a mean in both cases"},
		batchSchema(),
	}
}

func fitRaw(s *LossSite) Loss {
	l := Raw{x: shapes.Size(s.Out), y: s.Target.Size(), Sum: s.Text(reductionField) == "sum"}
	switch name, divides := s.Text("name"), s.Text(divisorField) != ""; {
	case s.Target.Kind != record.TargetValue:
		s.Fail("%s needs numbers as target, but the dataset has %s; with like: raw, classes must be given as numbers too", name, targetName(s.Target))
	case s.Target.Incomplete:
		s.Fail("the target has missing values, which a custom loss with `like: raw` cannot skip; use `like: mse`")
	case len(s.Mappings(batchField)) > 0:
		return fitOfBatch(s)
	case l.Sum && divides:
		s.Fail("reduction: sum cannot be combined with divisor; remove one of them")
	case (l.Sum || divides) && !s.at.Single:
		s.Fail("a loss with `divisor` or `reduction: sum` must be the only loss of a supervised job. Remove these fields, or put the loss " +
			"under `loss` and remove `outputs` and `recipe`")
	default:
		l.program = s.compileRaw()
		if l.program != nil {
			return l
		}
	}
	return nil
}

// compileRaw compiles the program that computes the loss and the divisor of a record. If that fails, it records an
// error and returns nil. Compiling consumes an autodiff graph, so the graph is rebuilt for each check and for the final
// program.
func (s *LossSite) compileRaw() *autodiff.Program {
	layers, x, y, name := s.Nodes("layers"), atLeastVector(s.Out), atLeastVector(s.Target.Shape), s.Text(divisorField)
	program := s.compile(layers, x, y)
	if program == nil {
		return nil
	}
	if shapes.Size(program.Shape) != 1 {
		s.Fail("the last layer of %s outputs the shape %s, but a custom loss with `like: raw` must output one number per record; end it "+
			"with flatten and reduce", s.Text("name"), shapes.String(program.Shape))
		return nil
	}
	switch _, divisor, _ := s.applyLayers(layers, x, y); {
	case divisor.Size() != 1:
		s.at.Errs.Addf(s.at.Path+"."+divisorField, "the layer %s outputs the shape %s, but a divisor must be one number per record", name, shapes.String(divisor.Shape))
		return nil
	case divisor.Compile().Differentiable(0):
		s.at.Errs.Addf(s.at.Path+"."+divisorField, "the divisor %s depends on the model's output, but gradients cannot flow through a "+
			"divisor. To treat it as a constant, pass it through a stop_gradient layer, and use that layer as the divisor", name)
		return nil
	}
	last, divisor, _ := s.applyLayers(layers, x, y)
	return autodiff.Concat(0, last.Reshape(1), divisor.Reshape(1)).Compile()
}

func atLeastVector(shape []int) []int {
	if len(shape) == 0 {
		return []int{1}
	}
	return shape
}

// findDivisor looks up the layer that the loss's "divisor" field refers to, and returns its index in the given list of
// names. If there is no such layer, it records an error and returns -1.
func (s *LossSite) findDivisor(names []string) int {
	name := s.Text(divisorField)
	i := slices.Index(names, name)
	if i < 0 {
		s.at.Errs.Addf(s.at.Path+"."+divisorField, "the loss has no layer named %q%s", name, suggest.Hint(name, readable(names)))
	}
	return i
}

// Rows implements Loss.
func (Raw) Rows() int { return 1 }

// Count implements Loss.
func (Raw) Count() int { return 1 }

// FrameWork returns the number of elements that the loss needs in the temporary buffer Pass.Work. They hold the losses
// and divisors of one chunk of rows, their gradients, and the temporary memory of the compiled loss formula.
func (l Raw) FrameWork() int { return 4*LossChunk + l.program.Work() }

// Compute implements Loss.
func (l Raw) Compute(p *LossPass) {
	p.divisors = p.Scratch[:len(p.Loss)]
	for from := 0; from < len(p.Loss); from += LossChunk {
		n, f := min(LossChunk, len(p.Loss)-from), layer.ViewOf(p.Pass).NewFrame()
		f.Rows, f.X, f.Y, f.DY, f.Work = n, append(f.X, p.X[from*l.x:], p.Y[from*l.y:]), f.Work[:2*n], f.Work[2*n:4*n], f.Work[4*n:]
		l.program.Forward(f)
		for i := range n {
			p.Loss[from+i], p.divisors[from+i], f.DY[2*i], f.DY[2*i+1] = f.Y[2*i], f.Y[2*i+1], 1, 0
		}
		if p.DX != nil {
			f.DX = append(f.DX, p.DX[from*l.x:], nil)
			l.program.Backward(f)
		}
	}
	for r, divisor := range p.divisors {
		switch loss := float64(p.Loss[r]); {
		// Clear the results of rows that do not count, because the user's formula may be undefined for them.
		case p.Weight[r] == 0 || divisor == 0 && (math.IsNaN(loss) || math.IsInf(loss, 0)):
			p.Loss[r], p.divisors[r] = 0, 0
			if p.DX != nil {
				clear(p.DX[r*l.x:][:l.x])
			}
		// The divisor is negative or not finite. Make the step fail with a NaN loss, instead of letting it pass without
		// a gradient.
		case !(divisor >= 0 && divisor <= math.MaxFloat32):
			p.Loss[r] = float32(math.NaN())
		}
	}
}
