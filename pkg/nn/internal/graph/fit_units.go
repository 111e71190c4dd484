package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// outputSize returns how many numbers layer i of the last network so far must compute for the
// target, or 0 if it does not make an output. byRow says that the number is that of the last axis.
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

// makesOutput reports whether only activations and changes of shape lie between layer i and the
// layer with a name, or the last one.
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
		if at--; len(n.From) > 0 {
			at = named(n.From[0])
		}
	}
	return at == i
}
