package importer

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// If a file describes a PyTorch module (statedict.go), the tensors of the network get the names and the
// shapes of its state_dict, and layers share a tensor exactly if they read the same entry.

// Differences says how a network differs from the PyTorch module that its file was exported from.
type Differences struct {
	// NoDropout is set if the file has no dropout, and may be of a module in eval mode, which hides it.
	NoDropout bool
	// FoldedBatchNorm is set if the exporter merged a batch normalization into the layer before it.
	FoldedBatchNorm bool
	// GuessedNames is set if constant folding has lost the names of tensors, and with them any tie between them.
	GuessedNames bool
	// Missing lists the tensors that only the state_dict has, and Extra those that only the network has.
	Missing, Extra []string
	// Trained lists the buffers that are trained, because their layer also has parameters or running statistics.
	Trained []string
}

// restoreModule makes the nodes read the tensors of the module, if the file describes one.
func (im *importer) restoreModule() error {
	im.module = restoreModule(im.m, im.nodes, im.constant)
	dropout := slices.ContainsFunc(im.nodes, func(n *pb.NodeProto) bool { return n.GetOpType() == "Dropout" })
	im.net.Differences.NoDropout = im.fromPyTorch() && !dropout && (im.module == nil || !im.module.Training)
	return nil
}

// entry returns what the module says of a constant, or of the matrix that it is the transpose of.
func (im *importer) entry(t onnx.Tensor) (e moduleEntry, ok bool) {
	if im.module != nil {
		e, ok = im.module.Entries[originalName(t.Name)]
	}
	return e, ok
}

// transposedName returns the name for the transpose of a matrix. Only the tensors of a module get another one.
func (im *importer) transposedName(t onnx.Tensor) string {
	if _, ok := im.entry(t); ok {
		return transposedName(t.Name)
	}
	return t.Name
}

// storedShape returns the shape of a tensor of the module in a model file, which has no scalars.
func storedShape(t onnx.Tensor) []int {
	if len(t.Shape) == 0 {
		return []int{1}
	}
	return t.Shape
}

// entryName returns the name of tensor i of a layer if it is a tensor of the module or its transpose, else "".
func (im *importer) entryName(l *importedLayer, i int) string {
	if i >= len(l.sources) {
		return ""
	}
	name, t := l.sources[i].Name, l.tensors[i]
	e, ok := im.entry(l.sources[i])
	comparable := e.Value.F32 != nil && name == originalName(name)
	if !ok || strings.ContainsFunc(name, func(r rune) bool { return !unicode15.IsPrint(r) }) || comparable && !equal(t, onnx.Tensor{Shape: storedShape(e.Value), F32: e.Value.F32}) {
		return ""
	}
	return name
}

func equal(a, b onnx.Tensor) bool {
	return slices.Equal(a.Shape, b.Shape) && slices.Equal(a.F32, b.F32)
}

// owner is the first layer that reads a tensor of the module.
type owner struct {
	layer     string
	tensor    onnx.Tensor
	statistic bool
	frozen    bool
}

// canShare reports whether a job can give the tensor of o to a later reader too.
func (o owner) canShare(later owner) bool {
	return equal(o.tensor, later.tensor) && o.layer != later.layer && o.frozen == later.frozen && !o.statistic && !later.statistic
}

// nameAfterModule adds the tensors of the layers to the network, under their names in the module.
func (im *importer) nameAfterModule(layers []*importedLayer) {
	owners, d := map[string]owner{}, &im.net.Differences
	for i, l := range layers {
		if !l.hasBuffers && len(l.sources) > 0 && !slices.ContainsFunc(l.sources, im.mayBeTrained) {
			l.set("lr_factor", int64(0))
		}
		names := map[string]any{}
		for j, t := range l.tensors {
			usual := l.label(i) + "." + t.Name
			count := len(owners)
			o := owner{l.label(i), t, strings.HasPrefix(t.Name, "running_"), l.frozen()}
			name := im.claim(owners, im.entryName(l, j), usual, o)
			if !o.frozen && !o.statistic && !im.mayBeTrained(onnx.Tensor{Name: name}) && !slices.Contains(d.Trained, name) {
				d.Trained = append(d.Trained, name)
			}
			if shared := len(owners) == count; shared || name != usual {
				names[t.Name] = name
			}
		}
		if len(names) > 0 {
			l.set("tensors", names)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(im.module.Entries)) {
		// load_state_dict does not miss the counter of a batch normalization.
		if _, ok := owners[name]; !ok && im.module.Stores(name) && !strings.HasSuffix(name, "num_batches_tracked") {
			d.Missing = append(d.Missing, name)
		}
	}
	d.FoldedBatchNorm, d.GuessedNames = im.module.FoldedBatchNorm, im.module.Guessed
}

// claim returns the name for a tensor of a layer, and adds the tensor to the network unless an earlier layer has.
// name is that in the module, or "" if it has none. Then the tensor gets an unused name that resembles usual.
func (im *importer) claim(owners map[string]owner, name, usual string, o owner) string {
	first, read := owners[name]
	if read && first.canShare(o) {
		return name
	}
	if read {
		name = ""
	} else {
		first, read = owners[transposedName(name)]
	}
	if read {
		im.net.Untied = append(im.net.Untied, Untied{Tensor: originalName(first.tensor.Name), Layers: [2]string{first.layer, o.layer}})
	}
	for ; name == ""; usual += "_" {
		_, taken := owners[usual]
		if _, listed := im.module.Entries[usual]; !taken && !listed {
			name = usual
		}
	}
	if !im.module.Stores(name) {
		im.net.Differences.Extra = append(im.net.Differences.Extra, name)
	}
	o.tensor.Name = name
	owners[name], im.net.Tensors = o, append(im.net.Tensors, o.tensor)
	return name
}

// mayBeTrained reports whether a constant is not known to be fixed.
func (im *importer) mayBeTrained(t onnx.Tensor) bool {
	e, _ := im.entry(t)
	return e.Kind == unknownEntry || e.Kind == parameterEntry
}
