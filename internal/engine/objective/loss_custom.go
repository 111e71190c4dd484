package objective

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// CustomLoss is the name by which a job file selects a user-defined loss, which is composed of primitive operations.
const CustomLoss = "composed"

func customLossKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: CustomLoss, Class: schema.ClassLoss, Summary: "a custom loss that you build from operations. Training minimizes " +
			"the mean of the last operation's output",
			Fields: append([]schema.Field{
				schema.Field{Name: "name", Type: schema.TypeText, Summary: "the name under which the loss is reported"}.Needed(),
				schema.Word("like", "", []string{"cross_entropy", "binary_cross_entropy", "mse", raw}, "the built-in loss that yours replaces, which "+
					"determines the type of the target, the number of model outputs and how they become predictions. With `cross_entropy` and "+
					"`binary_cross_entropy`, your loss gets logits. With `raw`, it gets a record's whole output and unscaled numeric target in any shapes, and "+
					"must return one number").Needed(),
				schema.Field{Name: "layers", Type: schema.TypeLayers, Summary: "the operations that compute the loss of one record or position. They can " +
					"read `output` and `target`, and cannot have parameters. The first operation reads `output` by default, and a class target is a class index " +
					"of shape (1)"}.Needed(),
				predictsSchema(),
			}, rawFields()...)},
		Mixes: true,
		Fit:   fitCustomLoss,
	}
}

// BaseLoss returns the name of the built-in loss that determines the form of a loss's outputs and targets. For a custom
// loss, that is the value of its "like" field. Any other loss is its own base.
func BaseLoss(loss schema.Node) string {
	if like, ok := loss.Fields["like"].(string); ok && loss.Kind == CustomLoss {
		return like
	}
	return loss.Kind
}

// LossName returns the name under which a loss is reported.
func LossName(loss schema.Node) string {
	if name, ok := loss.Fields["name"].(string); ok && loss.Kind == CustomLoss {
		return name
	}
	return loss.Kind
}

func fitCustomLoss(s *LossSite) Loss {
	name := s.Text("name")
	if name == "" {
		s.Fail("the name of the custom loss is empty; give it a name")
		return nil
	}
	if slices.ContainsFunc(Losses(), func(k lossKind) bool { return k.Name == name }) {
		s.Fail("the name %q belongs to a built-in loss; choose another name for the custom loss", name)
		return nil
	}
	switch isRaw := s.Text("like") == raw; {
	case !isRaw && (s.Text(divisorField)+s.Text(reductionField) != "" || len(s.Mappings(batchField)) > 0):
		s.Fail("`batch`, `divisor` and `reduction` apply only to a custom loss with `like: raw`; remove them")
		return nil
	case s.isWide():
		return fitWide(s)
	case isRaw:
		return fitRaw(s)
	}
	if x, y, ok := s.shapesLike(s.Text("like"), name); ok {
		if l, ok := s.composeLayers(x, y); ok {
			return l
		}
	}
	return nil
}

// composeLayers compiles the "layers" field of a custom loss. x and y are the shapes of one row's output and target.
func (s *LossSite) composeLayers(x, y []int) (l composedLoss, ok bool) {
	program := s.compile(s.Nodes("layers"), x, y)
	if program == nil {
		return l, false
	}
	l = s.compose(x, y, func(x, y autodiff.Value) autodiff.Value { return program.Apply(x, y) })
	l.partial, l.labels = true, !l.class && s.Text("like") == "binary_cross_entropy"
	return l, true
}

// shapesLike checks the output and the target of a custom loss, by applying the checks of the built-in loss that its
// first argument names. It returns the shapes of one row's output and target.
func (s *LossSite) shapesLike(like, name string) (x, y []int, ok bool) {
	if like == "cross_entropy" {
		return []int{s.Target.Classes}, []int{1}, s.classes(name, s.Target.Classes)
	}
	if like == "binary_cross_entropy" {
		ok = s.probabilities(name)
	} else {
		_, ok = s.numbers(name)
	}
	if s.Target.Kind == record.TargetClass || len(s.Out) == 0 {
		return []int{1}, []int{1}, ok
	}
	return s.Out, s.Out, ok
}

// operation is a layer that can be used inside a custom loss, because it can add itself to an autodiff graph.
type operation interface {
	Apply(x []autodiff.Value) autodiff.Value
}

// compile compiles the layers of a custom loss into a program that reads an output of shape x and a target of shape y.
// If that fails, it records an error and returns nil.
func (s *LossSite) compile(layers []schema.Node, x, y []int) *autodiff.Program {
	last, _, ok := s.applyLayers(layers, x, y)
	if !ok {
		return nil
	}
	program := last.Compile()
	if !program.Differentiable(0) {
		s.Fail("%s has no gradient with respect to the model's output, so nothing would be learned. Its layers must compute with `output`; "+
			"using it only as an index or in a comparison gives no gradient", s.Text("name"))
		return nil
	}
	return program
}

// expand replaces the blocks among the layers of a custom loss with the layers that they consist of. If that fails, it
// records an error and returns nil.
func (s *LossSite) expand(layers []schema.Node) []schema.Node {
	for _, n := range layers {
		if slices.Contains(n.From, record.InputName) {
			s.at.Errs.Addf(n.Path+".from", "a loss cannot read the input of the model; it can read only output and target")
			return nil
		}
	}
	layers, errs := schema.ExpandBlocks(layers)
	*s.at.Errs = append(*s.at.Errs, errs...)
	if len(errs) > 0 {
		return nil
	}
	if len(layers) == 0 {
		s.Fail("%s has no layers; give at least one", s.Text("name"))
	}
	return layers
}

// applyLayers builds a new autodiff graph from the layers of a custom loss. It returns the result of the last layer.
// For a loss with `like: raw`, it also returns the value that the "divisor" field selects, which defaults to 1.
func (s *LossSite) applyLayers(layers []schema.Node, x, y []int) (last, divisor autodiff.Value, ok bool) {
	layers = s.expand(layers)
	if len(layers) == 0 {
		return last, divisor, false
	}
	g := autodiff.NewGraph()
	// A block at the start of the loss refers to its input as "input", so make that name an alias of "output".
	names, values := []string{"output", s.targetName, record.InputName}, []autodiff.Value{g.Input(x...), g.Input(y...)}
	values, read := append(values, values[0]), make([]bool, len(names)+len(layers))
	if s.Text("like") == raw {
		divisor = values[0].Const(1)
	}
	for _, n := range layers {
		var operands []autodiff.Value
		for _, i := range s.findInputs(n, names) {
			operands, read[i] = append(operands, values[i]), true
		}
		if operands == nil {
			return last, divisor, false
		}
		last, ok = s.applyLayer(n, operands)
		if !ok {
			return last, divisor, false
		}
		names, values = append(names, n.Name), append(values, last)
	}
	if s.Text(divisorField) != "" {
		i := s.findDivisor(names)
		if i < 0 {
			return last, divisor, false
		}
		divisor, read[i] = values[i], true
	}
	// Every layer except the last must be read by a later layer or serve as the divisor.
	if i := slices.Index(read[3:], false); i >= 0 && i < len(layers)-1 {
		s.at.Errs.Addf(layers[i].Path, "nothing reads the output of this layer; list it in the from field of a later layer, or remove it")
		return last, divisor, false
	}
	return last, divisor, true
}

// findInputs looks up the inputs that a layer of a custom loss lists in its "from" field, and returns their indices in
// the given list of names. A layer without that field reads the most recent value. On failure, findInputs records an
// error and returns nil.
func (s *LossSite) findInputs(n schema.Node, names []string) (in []int) {
	if n.Name != "" && slices.Contains(names, n.Name) {
		s.at.Errs.Addf(n.Path+".name", "the name %q is taken; choose another name", n.Name)
		return nil
	}
	for _, from := range n.From {
		i := slices.Index(names, from)
		if i < 0 || from == "" {
			s.at.Errs.Addf(n.Path+".from", "the loss has no input or earlier layer named %q%s", from, suggest.Hint(from, readable(names)))
			return nil
		}
		in = append(in, i)
	}
	if in == nil {
		return []int{len(names) - 1}
	}
	return in
}

// readable returns those of the given names that the layers of a custom loss may refer to, for suggestions in error
// messages.
func readable(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" || name == record.InputName })
}

// applyLayer applies the built-in layer n to the autodiff values x and returns the result. It fails if the layer cannot
// be part of a loss.
func (s *LossSite) applyLayer(n schema.Node, x []autodiff.Value) (y autodiff.Value, ok bool) {
	in := make([]record.Value, len(x))
	for i, v := range x {
		in[i].Shape = v.Shape
	}
	_, f, errs := layer.Fit(n, record.Value{}, in)
	l, isOperation := f.Layer.(operation)
	*s.at.Errs = append(*s.at.Errs, errs...)
	switch {
	case len(errs) > 0:
	case f.Alias:
		return x[0].Reshape(f.Out...), true
	case isOperation && len(f.Params) == 0:
		return l.Apply(x), true
	default:
		s.at.Errs.Addf(n.Path, "%s cannot be part of a loss, which can contain only activations and operations without parameters; move it to the model", n.Kind)
	}
	return y, false
}
