package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// tiedParams resolves a layer's field "tie", which shares the parameters of an earlier layer. For each of the layer's
// parameters, it returns the index of the tied parameter in Plan.Params, or -1 if there is none.
func (p layerFitter) tiedParams(s *layer.Site, n schema.Node, f layer.Fitted) []int {
	tied := slices.Repeat([]int{-1}, len(f.Params))
	name := s.Text(layer.TieField)
	if name == "" {
		return tied
	}
	earlier := p.Nodes[p.Nets[len(p.Nets)-1].From:]
	i := slices.IndexFunc(earlier, func(o Node) bool { return o.name == name })
	if i < 0 {
		var names []string
		for _, o := range earlier {
			names = append(names, o.name)
		}
		s.Fail(layer.TieField, "there is no layer named %q before this one%s", name, suggest.DidYouMean(name, names))
		return tied
	}
	owner := &earlier[i]
	for j, prm := range f.Params {
		k := slices.IndexFunc(owner.Params, func(o layer.Param) bool { return o.Name == prm.Name })
		if k < 0 {
			continue
		}
		tied[j] = owner.ParamIndices[k]
		if !slices.Equal(prm.Shape, owner.Params[k].Shape) {
			s.Fail(layer.TieField, "%s.%s has shape %s, but this layer needs %s", name, prm.Name, shapes.String(owner.Params[k].Shape), shapes.String(prm.Shape))
		}
	}
	_, ownFactor := n.Fields[layer.LRFactor]
	switch {
	case !slices.ContainsFunc(tied, func(j int) bool { return j >= 0 }):
		s.Fail(layer.TieField, "cannot tie this layer to layer %s (%s), because they have no parameter in common. Tie layers of the same "+
			"kind, or a dense layer to an embedding", name, owner.Kind)
	case len(f.Buffers) > 0:
		s.Fail(layer.TieField, "%s has running statistics, which cannot be tied; use layer_norm or group_norm", n.Kind)
	case ownFactor && s.Float(layer.LRFactor) != owner.Factor:
		s.Fail(layer.LRFactor, "this lr_factor differs from the lr_factor of layer %s, whose parameters this layer uses; set it on that layer instead", name)
	}
	return tied
}
