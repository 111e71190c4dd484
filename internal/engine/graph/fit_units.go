package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// outputSize returns the number of outputs that layer i of the network being built needs in order to match its target.
// It returns 0 if the layer does not produce an output of the network. If byRow is true, n is the size of the last
// axis, and not of the whole output.
func (p layerFitter) outputSize(i int) (n int, byRow bool) {
	net := &p.Nets[len(p.Nets)-1]
	if len(p.Nets) <= len(p.Recipe.Networks) {
		if len(p.Nets) == 1 && p.Recipe.Output != nil && makesOutput(net.Model, i, "") {
			return shapes.Size(p.Recipe.Output), false
		}
		return 0, false
	}
	for _, h := range p.Heads {
		switch t := h.Truth; {
		case !makesOutput(net.Model, i, h.Layer):
		case t.Kind == record.TargetClass && objective.BaseLoss(h.Loss) != objective.BinaryKind().Name:
			return t.Classes, true
		default:
			return t.Size() * objective.OutputsPerNumber(h.Loss), false
		}
	}
	return 0, false
}

// makesOutput reports whether layer i determines the size of a model output, because only activations and reshapes lie
// between the two. The output is that of the layer with the given name, or of the last layer if the name is empty.
func makesOutput(model []schema.Node, i int, name string) bool {
	at := len(model) - 1
	named := func(name string) int {
		return slices.IndexFunc(model[:at+1], func(n schema.Node) bool { return n.Name == name })
	}
	if name != "" {
		at = named(name)
	}
	for at > i {
		n := model[at]
		if n.Kind != "reshape" && n.Kind != "flatten" && !slices.ContainsFunc(layer.ActivationKinds(), func(k layer.LayerKind) bool { return k.Name == n.Kind }) {
			return false
		}
		at--
		if len(n.From) > 0 {
			at = named(n.From[0])
		}
	}
	return at == i
}
