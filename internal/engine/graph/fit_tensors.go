package graph

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// A tensor is named LAYER.TENSOR, unless the layer's field "tensors" gives it another name. If a layer gives a
// parameter the name of an earlier parameter, the two layers share that parameter.

// aBuffer marks a name in layerFitter.tensorNames as belonging to a buffer instead of a parameter.
const aBuffer = -1

// ownNames returns the short names, such as "weight", of a layer's parameters, followed by those of its buffers.
func ownNames(f layer.Fitted) (names []string) {
	for _, prm := range f.Params {
		names = append(names, prm.Name)
	}
	for _, b := range f.Buffers {
		names = append(names, b.Name)
	}
	return names
}

// nameTensors returns the full names, such as "3.weight", of a layer's parameters, followed by those of its buffers.
func (p layerFitter) nameTensors(s *layer.Site, layerName string, f layer.Fitted) (names []string) {
	given, own := s.Map(layer.TensorsField), ownNames(f)
	for _, key := range slices.Sorted(maps.Keys(given)) {
		switch name, field := given[key], layer.TensorsField+"."+key; {
		case s.Int("lora_rank") > 0:
			s.Fail(field, "`tensors` cannot rename the tensors of a layer with lora_rank, because they are named after the layer. Remove "+
				"`tensors`, and set the layer's `name` instead")
		case !slices.Contains(own, key):
			s.Fail(field, "the layer has no tensor %q%s", key, suggest.DidYouMeanThen(key, own, "it has "+cmp.Or(strings.Join(own, ", "), "none")))
		case name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode15.IsPrint(r) }):
			s.Fail(field, "the tensor name %q is empty or has unprintable characters; choose another name", name)
		}
	}
	for _, key := range own {
		name := cmp.Or(given[key], layerName+"."+key)
		if slices.Contains(names, name) {
			s.Fail(layer.TensorsField, "two tensors of this layer have the name %q; only tensors of different layers can share a name", name)
		}
		names = append(names, name)
	}
	return names
}

// sharedParams finds the parameters that a layer shares with earlier layers. For each of the layer's parameters, it
// returns the index of the shared parameter in Plan.Params, or -1 if the parameter is new.
func (p layerFitter) sharedParams(s *layer.Site, n schema.Node, f layer.Fitted, names []string) []int {
	if original := p.original(); original != nil && len(names) > 0 {
		return original.shareWith(s, f)
	}
	shared := p.tiedParams(s, n, f)
	for i, key := range ownNames(f) {
		j, taken := p.tensorNames[names[i]]
		_, given := s.Map(layer.TensorsField)[key]
		switch field := layer.TensorsField + "." + key; {
		case i < len(shared) && shared[i] >= 0:
			if given {
				s.Fail(field, "cannot rename this parameter, because `tie` takes it from another layer; remove either this entry or `tie`")
			}
		case !taken:
		case !given:
			s.Fail("", "an earlier layer has a tensor named %q too; rename one of the layers. To share the tensor instead, list it under "+
				"`tensors` in this layer", names[i])
		case j == aBuffer || i >= len(shared):
			s.Fail(field, "another tensor is already named %q. The two cannot be shared, because running statistics belong to one layer "+
				"only; choose another name", names[i])
		case slices.Contains(shared, j):
			s.Fail(field, "this layer would use %q twice, once through `tie` and once through this entry; choose another name", names[i])
		default:
			shared[i] = j
			p.checkShared(s, n, f.Params[i], &p.Params[j])
		}
	}
	return shared
}

// checkShared checks that a layer can use an earlier layer's parameter in place of its own. Both must have the same
// network, shape and learning rate factor.
func (p layerFitter) checkShared(s *layer.Site, n schema.Node, own layer.Param, earlier *Param) {
	owner, field := &p.Nodes[earlier.Node], layer.TensorsField+"."+own.Name
	switch _, ownFactor := n.Fields[layer.LRFactor]; {
	case owner.Net != len(p.Nets)-1:
		s.Fail(field, "cannot share the tensor %q, because it belongs to another network of the job, which has its own optimizer; choose "+
			"another name", earlier.FullName)
	case !slices.Equal(own.Shape, earlier.Shape):
		s.Fail(field, "%q has shape %s in layer %s, but this layer needs %s", earlier.FullName, shapes.String(earlier.Shape), owner.OwnName(), shapes.String(own.Shape))
	case ownFactor && s.Float(layer.LRFactor) != owner.Factor:
		s.Fail(layer.LRFactor, "this layer and layer %s share the tensor %q, but have different values of lr_factor. Set lr_factor only on "+
			"the earlier layer, or use the job's `groups`", owner.OwnName(), earlier.FullName)
	}
}

// addTensors adds the parameters and buffers of node n to the plan, under the given full names. The last argument has
// one entry for each parameter: the index of an earlier parameter to share, or -1 if the parameter is new.
func (p layerFitter) addTensors(n *Node, names []string, shared []int) {
	for i, prm := range n.Params {
		prm.Uses = max(prm.Uses, 1) * p.Nets[n.Net].Runs()
		if j := shared[i]; j >= 0 {
			n.ParamIndices = append(n.ParamIndices, j)
			p.Params[j].Uses += prm.Uses
			p.Params[j].bf16 = p.Params[j].bf16 && layer.ReadsBF16(prm)
			p.Params[j].filters = p.Params[j].filters && layer.ReadsInt8Filters(prm)
			p.Params[j].multiplied = p.Params[j].multiplied || layer.Multiplies(prm)
			continue
		}
		n.ParamIndices, p.tensorNames[names[i]] = append(n.ParamIndices, len(p.Params)), len(p.Params)
		p.Params = append(p.Params, Param{Param: prm, FullName: names[i], Node: n.Number, Factor: n.Factor, Decay: 1,
			bf16: layer.ReadsBF16(prm), multiplied: layer.Multiplies(prm), filters: layer.ReadsInt8Filters(prm)})
		if prm.Frozen {
			p.Params[len(p.Params)-1].Factor = 0
		}
	}
	for i, b := range n.Buffers {
		name := names[len(n.Params)+i]
		n.BufferIndices, p.tensorNames[name] = append(n.BufferIndices, len(p.Buffers)), aBuffer
		p.Buffers = append(p.Buffers, planBuffer{Buffer: b, FullName: name, offset: p.BufferSize, node: n.Number})
		p.BufferSize += shapes.Size(b.Shape)
	}
}

// checkStateNames reports an error for each model tensor whose name collides with a name that checkpoints use for other
// training state.
func (p trainingFitter) checkStateNames() {
	prefixes := []string{"outer.momentum."}
	for _, net := range p.Nets {
		if net.Rule == nil { // The optimizer is invalid, which has already been reported.
			return
		}
		for _, slot := range net.Rule.Slots() {
			prefixes = append(prefixes, "optimizer."+slot+".")
		}
		if net.Training.EMA > 0 {
			prefixes = append(prefixes, "mean.")
		}
	}
	if p.KeepBest {
		prefixes = append(prefixes, "best.")
	}
	reserved := map[string]bool{OutlierTensor: true}
	for name := range strings.FieldsSeq("__metadata__ sha256 frozen.sha256 exponents statistics.exponents epoch.statistics early_stop schedule.plateau optimizer.updates outer.roots outer.optimizer") {
		reserved[name] = true
	}
	tensors := p.Tensors()
	for _, t := range tensors {
		for _, prefix := range prefixes {
			reserved[prefix+t.Name] = true
		}
	}
	for _, t := range tensors {
		if reserved[t.Name] {
			p.errs.Addf("model", "the tensor name %q is reserved for the training state in checkpoints; give the model's tensor another "+
				"name", t.Name)
		}
	}
}
