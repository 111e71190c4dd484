package importer

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// ONNX does not distinguish trained parameters from fixed buffers; only PyTorch's metadata does. Without it, the
// weights of operators such as Conv and Gemm are taken for parameters. An operand of Add, Sub or Mul is one only
// if its name says so: training a buffer, such as the mean of the data, can ruin a network.

// isParameter reports whether an operand is a trained parameter.
func (im *importer) isParameter(t onnx.Tensor) bool {
	if e, _ := im.entry(t); e.Kind != unknownEntry {
		return e.Kind == parameterEntry
	}
	name := t.Name[strings.LastIndex(t.Name, ".")+1:]
	return slices.Contains([]string{"weight", "bias", "gamma", "beta", "layer_scale", "pos_embed", "pos_embedding", "positional_embedding"}, name)
}

// freeze excludes a layer with these fields from training.
func freeze(fields map[string]any) { fields["lr_factor"] = int64(0) }

func (l *importedLayer) frozen() bool { return l.Fields["lr_factor"] == int64(0) }

// tieSharedWeights ties each trained layer to the first one that reads the same constants. If
// the two cannot be tied, each keeps a copy, and Network.Untied says so.
func (im *importer) tieSharedWeights(layers []*importedLayer) {
	owners := map[string]int{} // the first trained layer that reads each constant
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
			if handled = true; l.canTie(layers[owner]) {
				l.tie(layers[owner], im.nameOf(layers, owner))
			} else {
				im.net.Untied = append(im.net.Untied, Untied{Tensor: t.Name, Layers: [2]string{im.nameOf(layers, owner), im.nameOf(layers, i)}})
			}
		}
	}
}

// canTie reports whether a tie to owner shares exactly what the file shares. A tie covers all
// parameters of the same name, so the constants of one layer must all be read by the other, in
// the same layout.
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

// tie makes the layer use the parameters of owner, which has the given name.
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

// isDefault reports whether a tensor is all zeros or all ones. Exporters merge equal
// initializers, so layers that have such a tensor in common need not share a parameter.
func isDefault(t onnx.Tensor) bool {
	all := func(want float32) bool { return !slices.ContainsFunc(t.F32, func(v float32) bool { return v != want }) }
	return all(0) || all(1)
}
