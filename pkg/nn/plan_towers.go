package nn

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// With the contrastive loss, the model of a job describes one tower: a network that turns one input
// into an embedding. The plan applies a copy of the tower to every input of a record. The copies
// share the parameters of the first, and a last layer concatenates their embeddings:
//
//	anchor    -> tower -+
//	positive  -> tower -+-> concat -> contrastive
//	negative… -> tower -+
//
// For records with a single input the plan is the tower alone. It has the same tensors, and can
// predict, but not train.

// Towers is that of nn.Plan.
func (p *graphPlan) Towers() (inputs []string) {
	for _, f := range p.towers {
		inputs = append(inputs, p.features[f].Name)
	}
	return inputs
}

// findTowers orders the inputs of a job with the contrastive loss.
func (p *graphPlan) findTowers(errs *Errors) {
	kind, n := contrastiveKind(), p.spec.Loss
	for _, o := range p.spec.Outputs {
		if o.Loss.Kind == kind.Name {
			errs.addf(o.Loss.Path, "contrastive must be the only loss of a job; use loss instead of outputs")
		}
	}
	if n.Kind != kind.Name {
		return
	}
	p.checkGlobalBatch(errs)
	args, before := checkArgs(kind.Entry, n, errs), len(*errs)
	if p.towers = []int{0}; len(p.features) == 1 || before > 0 {
		return
	}
	var names []string
	for _, f := range p.features {
		names = append(names, f.Name)
	}
	p.towers = nil
	for _, role := range []string{"anchor", "positive"} {
		name := args.Text(role)
		f := slices.Index(names, name)
		if f < 0 || slices.Contains(p.towers, f) {
			errs.addf(n.Path+"."+role, "is %q; expected an input of its own, one of %s%s", name, strings.Join(names, ", "), suggest.DidYouMean(name, names))
			return
		}
		p.towers = append(p.towers, f)
	}
	anchor := p.features[p.towers[0]]
	for i, f := range p.features {
		if !slices.Contains(p.towers, i) {
			p.towers = append(p.towers, i)
		}
		if !alike(f.Value, anchor.Value) {
			errs.addf(n.Path, "contrastive applies the same model to every input, but %s differs from %s in shape or type; give them columns of the same type", f.Name, anchor.Name)
		}
	}
}

// alike reports whether two inputs are equal but for their maximum length.
func alike(v Value, o Value) bool {
	if v.Variable && o.Variable {
		v.Shape, o.Shape = v.Shape[1:], o.Shape[1:]
	}
	return slices.Equal(v.Shape, o.Shape) && v.Tokens == o.Tokens && v.Variable == o.Variable
}

// checkGlobalBatch refuses the settings with which no step sees its whole batch.
func (p *graphPlan) checkGlobalBatch(errs *Errors) {
	const needs = "contrastive takes its negatives from the whole global batch, "
	switch path := p.spec.Loss.Path; {
	case !p.recipe.Supervised:
		errs.addf(path, "contrastive needs the supervised recipe; remove the recipe")
	case p.spec.LocalSteps != nil:
		errs.addf(path, needs+"but with local_steps every lane trains by itself; remove local_steps")
	case p.spec.InTurns:
		errs.addf(path, needs+"but workers.records splits it; remove workers.records, and lower global_batch or add workers if memory is short")
	case p.spec.GlobalBatch == 1:
		errs.addf(path, needs+"but that has one record; raise global_batch")
	}
}

// withTowers returns the layers of the model: the job's, followed by a copy for every further tower.
func (p *graphPlan) withTowers(errs *Errors) []Node {
	if len(p.towers) < 2 {
		return p.spec.Model
	}
	var model []Node
	join := Node{Kind: "concat", Fields: map[string]any{"axis": -1}, Path: p.spec.Loss.Path}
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
		for i, n := range p.spec.Model {
			n.Name, n.From = rename(n.Name), slices.Clone(n.From)
			for j, from := range n.From {
				if n.From[j] = rename(from); t == 0 && slices.Contains(inputs[1:], from) {
					errs.addf(n.Path+".from", "names %s, but with contrastive the model reads only %s, and is then applied to the other inputs too; remove from", from, inputs[0])
				}
			}
			if i == 0 && len(n.From) == 0 {
				n.From = []string{input}
			}
			model = append(model, n)
		}
		output := input + ":" // the last layer may have no name, and its tensors must keep theirs
		model, join.From = append(model, Node{Kind: "identity", Name: output, Path: join.Path}), append(join.From, output)
	}
	return append(model, join)
}

// original returns the layer of the first tower that the next layer is a copy of, or nil.
func (p *graphPlan) original() *planNode {
	each := len(p.spec.Model) + 1
	if len(p.towers) < 2 || len(p.nodes) < each {
		return nil
	}
	return &p.nodes[len(p.nodes)%each]
}

// shareWith returns the parameters of the original for its copy.
func (original *planNode) shareWith(s *Site, f Fitted) []int {
	switch {
	case len(f.Buffers) > 0:
		s.Fail("", "%s has running statistics, which the towers of contrastive cannot share; use layer_norm or group_norm", original.kind)
	case !slices.EqualFunc(f.Params, original.Params, func(a, b Param) bool { return slices.Equal(a.Shape, b.Shape) }):
		s.Fail("", "the parameters of %s depend on the maximum length; give all inputs the same", original.kind)
	}
	return original.params
}

// shownNodes returns the layers without the copies of the first tower.
func (p *graphPlan) shownNodes() []planNode {
	if len(p.towers) > 1 {
		return p.nodes[:len(p.spec.Model)]
	}
	return p.nodes
}
