package importer

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// ONNX does not distinguish trainable parameters from fixed buffers, and only PyTorch's metadata does. Without that
// metadata, the weights of operators such as Conv and Gemm are assumed to be parameters. An operand of Add, Sub or Mul
// counts as a parameter only if it has a typical parameter name. The reason is that training a buffer, such as the
// data's mean, can ruin a network.

// isParameter reports whether the constant operand of an arithmetic node is a trainable parameter. It uses PyTorch's
// metadata if available, and the constant's name otherwise.
func (im *importer) isParameter(t onnx.Tensor) bool {
	if e, _ := im.entry(t); e.Kind != unknownEntry {
		return e.Kind == parameterEntry
	}
	name := t.Name[strings.LastIndex(t.Name, ".")+1:]
	return slices.Contains([]string{"weight", "bias", "gamma", "beta", "layer_scale", "pos_embed", "pos_embedding", "positional_embedding"}, name)
}

// freeze excludes a layer from training, by setting its learning rate factor to 0.
func freeze(fields map[string]any) { fields["lr_factor"] = int64(0) }

func (l *importedLayer) frozen() bool { return l.Fields["lr_factor"] == int64(0) }

// tieSharedWeights ties the weights of each trainable layer to the first layer that uses the same constants. If the two
// layers cannot be tied, each keeps its own copy, and the pair is reported in Network.Untied.
func (im *importer) tieSharedWeights(layers []*importedLayer) {
	owners := map[string]int{} // owners maps each constant to the first trainable layer that uses it.
	for i, l := range layers {
		if l.frozen() {
			continue
		}
		handled := false
		for _, t := range l.sources {
			if isDefault(t) {
				continue
			}
			owner, shared := owners[t.Name]
			if !shared || owner == i {
				owners[t.Name] = i
				continue
			}
			if handled {
				continue
			}
			handled = true
			if l.canTie(layers[owner]) {
				l.tie(layers[owner], im.nameOf(layers, owner))
			} else {
				im.net.Untied = append(im.net.Untied, Untied{Tensor: t.Name, Layers: [2]string{im.nameOf(layers, owner), im.nameOf(layers, i)}})
			}
		}
	}
}

// canTie reports whether tying this layer's weights to the given earlier layer's would share exactly the tensors that
// the file shares. A tie covers all parameters with the same name. One layer's constants must therefore be a subset of
// the other's, and both layers must store them in the same layout.
func (l *importedLayer) canTie(owner *importedLayer) bool {
	common := 0
	for _, t := range l.tensors {
		if theirs, ok := find(owner.tensors, t.Name); ok {
			if !slices.Equal(t.Shape, theirs.Shape) || !slices.Equal(t.F32, theirs.F32) {
				return false
			}
			common++
		}
	}
	within := func(some, all []onnx.Tensor) bool {
		return !slices.ContainsFunc(some, func(t onnx.Tensor) bool { _, ok := find(all, t.Name); return !ok })
	}
	return common > 0 && !l.hasBuffers && owner.Fields["tie"] == nil && (within(l.sources, owner.sources) || within(owner.sources, l.sources))
}

// tie makes the layer share the parameters of an earlier layer, and drops its own copies. The arguments are that
// earlier layer and its name.
func (l *importedLayer) tie(owner *importedLayer, name string) {
	l.set("tie", name)
	l.tensors = slices.DeleteFunc(l.tensors, func(t onnx.Tensor) bool { _, ok := find(owner.tensors, t.Name); return ok })
}

func find(tensors []onnx.Tensor, name string) (t onnx.Tensor, ok bool) {
	if i := slices.IndexFunc(tensors, func(t onnx.Tensor) bool { return t.Name == name }); i >= 0 {
		return tensors[i], true
	}
	return t, false
}

// isDefault reports whether a tensor is all zeros or all ones. Exporters deduplicate equal initializers, so two layers
// can use such a tensor without really sharing a parameter.
func isDefault(t onnx.Tensor) bool {
	all := func(want float32) bool { return !slices.ContainsFunc(t.F32, func(v float32) bool { return v != want }) }
	return all(0) || all(1)
}
