package graph

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// With the contrastive loss, the model of a job describes one tower, which is a network that turns one input into an
// embedding. The plan applies a copy of the tower to every input of a record. The copies share the parameters of the
// first tower, and a final layer concatenates their embeddings:
//
//	anchor    -> tower -+
//	positive  -> tower -+-> concat -> contrastive
//	negative… -> tower -+
//
// For records with a single input, the plan is just one tower. Such a plan has the same tensors, and can make
// predictions, but it cannot be trained.

// Towers returns the names of the inputs that a job with the contrastive loss applies its model to. It returns nil for
// other jobs.
func (p *Plan) Towers() (inputs []string) {
	for _, f := range p.TowerInputs {
		inputs = append(inputs, p.Features[f].Name)
	}
	return inputs
}

// findTowers sets p.TowerInputs for a job with the contrastive loss. It orders the inputs as the anchor, the positive,
// and then the negatives.
func (p headFitter) findTowers() {
	kind, n := objective.ContrastiveKind(), p.Spec.Loss
	for _, o := range p.Spec.Outputs {
		if o.Loss.Kind == kind.Name {
			p.errs.Addf(o.Loss.Path, "contrastive must be the only loss of a job; use loss instead of outputs")
		}
	}
	if n.Kind != kind.Name {
		return
	}
	p.checkGlobalBatch("contrastive takes its negatives from the whole global batch, ")
	args, before := schema.CheckArgs(kind.Entry, n, p.errs), len(*p.errs)
	p.TowerInputs = []int{0}
	if len(p.Features) == 1 || before > 0 {
		return
	}
	var names []string
	for _, f := range p.Features {
		names = append(names, f.Name)
	}
	p.TowerInputs = nil
	for _, role := range []string{"anchor", "positive"} {
		name := args.Text(role)
		f := slices.Index(names, name)
		if f < 0 {
			p.errs.Addf(n.Path+"."+role, "%q is not an input; expected one of %s%s",
				name, strings.Join(names, ", "), suggest.DidYouMean(name, names))
			return
		}
		if slices.Contains(p.TowerInputs, f) {
			p.errs.Addf(n.Path+"."+role, "anchor and positive are both %q; choose two different inputs out of %s",
				name, strings.Join(names, ", "))
			return
		}
		p.TowerInputs = append(p.TowerInputs, f)
	}
	anchor := p.Features[p.TowerInputs[0]]
	for i, f := range p.Features {
		if !slices.Contains(p.TowerInputs, i) {
			p.TowerInputs = append(p.TowerInputs, i)
		}
		if !alike(f.Value, anchor.Value) {
			p.errs.Addf(n.Path, "contrastive applies the same model to every input, but %s differs from %s in shape or type; give them columns of the same type", f.Name, anchor.Name)
		}
	}
}

// alike reports whether two inputs have the same shape and type, apart from their maximum length.
func alike(v record.Value, o record.Value) bool {
	if v.Variable && o.Variable {
		v.Shape, o.Shape = v.Shape[1:], o.Shape[1:]
	}
	return slices.Equal(v.Shape, o.Shape) && v.Tokens == o.Tokens && v.Variable == o.Variable
}

// checkGlobalBatch reports the settings that would prevent a loss from seeing the whole batch of a step. The argument
// is the beginning of the error messages, and explains why the loss requires the whole batch.
func (p headFitter) checkGlobalBatch(needs string) {
	switch path := p.Spec.Loss.Path; {
	case !p.Recipe.Supervised:
		p.errs.Addf(path, "the contrastive loss works only for supervised training; remove the job's `recipe` field")
	case p.Spec.LocalSteps != nil:
		p.errs.Addf(path, "%sbut with local_steps each slice of the batch is trained separately; remove local_steps", needs)
	case p.Spec.InTurns:
		p.errs.Addf(path, "%sbut workers.records splits the batch; remove workers.records, and lower global_batch or add workers if memory is short", needs)
	case p.Spec.GlobalBatch == 1 && p.Spec.Loss.Kind != objective.CustomLoss:
		p.errs.Addf(path, "%sbut the batch has only one record; raise global_batch", needs)
	}
}

// withTowers returns the layers of the model. With the contrastive loss, it repeats the job's layers for every input,
// and concatenates the outputs of these copies.
func (p layerFitter) withTowers() []schema.Node {
	if len(p.TowerInputs) < 2 {
		return p.Spec.Model
	}
	var model []schema.Node
	join := schema.Node{Kind: "concat", Fields: map[string]any{"axis": -1}, Path: p.Spec.Loss.Path}
	inputs := p.Towers()
	for t, input := range inputs {
		rename := func(name string) string {
			switch {
			case name == inputs[0]:
				return input
			case t > 0 && name != "":
				return input + ":" + name
			}
			return name
		}
		for i, n := range p.Spec.Model {
			n.Name, n.From = rename(n.Name), slices.Clone(n.From)
			for j, from := range n.From {
				n.From[j] = rename(from)
				if t == 0 && slices.Contains(inputs[1:], from) {
					p.errs.Addf(n.Path+".from", "this layer cannot read the input %s. With the contrastive loss, define the model for the "+
						"input %s only; lockstep applies it to the other inputs too. Remove the `from` field", from, inputs[0])
				}
			}
			if i == 0 && len(n.From) == 0 {
				n.From = []string{input}
			}
			model = append(model, n)
		}
		// Name the tower's output through an extra identity layer. Naming the last layer itself would rename its
		// tensors.
		output := input + ":"
		model, join.From = append(model, schema.Node{Kind: "identity", Name: output, Path: join.Path}), append(join.From, output)
	}
	return append(model, join)
}

// original returns the layer of which the next layer to be added is a copy, or nil if that layer is not a copy. Copies
// arise with the contrastive loss, where the plan repeats the model for each input of a record.
func (p layerFitter) original() *Node {
	each := len(p.Spec.Model) + 1
	if len(p.TowerInputs) < 2 || len(p.Nodes) < each {
		return nil
	}
	return &p.Nodes[len(p.Nodes)%each]
}

// shareWith checks that a copy of this layer, which the contrastive loss applies to another input, can share the
// layer's parameters. It returns the indices of those parameters.
func (original *Node) shareWith(s *layer.Site, f layer.Fitted) []int {
	switch {
	case len(f.Buffers) > 0:
		s.Fail("", "%s has running statistics, which cannot be shared between the inputs of the contrastive loss; use layer_norm or group_norm", original.Kind)
	case !slices.EqualFunc(f.Params, original.Params, func(a, b layer.Param) bool { return slices.Equal(a.Shape, b.Shape) }):
		s.Fail("", "the contrastive loss cannot share this %s layer between the inputs, because its size depends on their maximum lengths, "+
			"which differ. Give all inputs the same maximum length", original.Kind)
	}
	return original.ParamIndices
}

// ShownNodes returns the layers to display to users. It leaves out the copies of the model that the contrastive loss
// makes for its other inputs.
func (p *Plan) ShownNodes() []Node {
	if len(p.TowerInputs) > 1 {
		return p.Nodes[:len(p.Spec.Model)]
	}
	return p.Nodes
}
