package importer

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file names the imported tensors after the PyTorch module that the file was exported from, if statedict.go could
// reconstruct it. The tensors then have the names and shapes of the module's state_dict. Two layers share a tensor
// exactly if they use the same state_dict entry.

// Differences describes how an imported network differs from the PyTorch module that its file was exported from.
type Differences struct {
	// NoDropout is true if the file has no dropout, but may have been exported in eval mode, which omits dropout.
	NoDropout bool
	// FoldedBatchNorm is true if the exporter merged a batch normalization into the preceding layer.
	FoldedBatchNorm bool
	// GuessedNames is true if the exporter's constant folding has lost the names of some tensors. Any weight tying
	// between those tensors is lost too.
	GuessedNames bool
	// Missing lists the tensors that are in the state_dict but not in the imported network. Extra lists those that are
	// only in the imported network.
	Missing, Extra []string
	// Trained lists the module's fixed buffers that lockstep will train anyway, because their layer also has parameters
	// or running statistics.
	Trained []string
}

// restoreModule reconnects the graph's nodes to the original PyTorch module's tensors, if the file has enough
// information about that module.
func (im *importer) restoreModule() error {
	im.module = restoreModule(im.m, im.nodes, im.constant)
	dropout := slices.ContainsFunc(im.nodes, func(n *pb.NodeProto) bool { return n.GetOpType() == "Dropout" })
	im.net.Differences.NoDropout = im.fromPyTorch() && !dropout && (im.module == nil || !im.module.Training)
	return nil
}

// entry returns the tensor of the original PyTorch module that an ONNX constant came from. For a transposed matrix, it
// returns the untransposed original.
func (im *importer) entry(t onnx.Tensor) (e moduleEntry, ok bool) {
	if im.module != nil {
		e, ok = im.module.Entries[originalName(t.Name)]
	}
	return e, ok
}

// transposedName returns the name to give a matrix after transposing it. Only tensors of the PyTorch module are
// renamed, and other constants keep their name.
func (im *importer) transposedName(t onnx.Tensor) string {
	if _, ok := im.entry(t); ok {
		return transposedName(t.Name)
	}
	return t.Name
}

// storedShape returns the shape that a tensor has in a lockstep model file. That format has no scalars, so a scalar
// gets the shape [1].
func storedShape(t onnx.Tensor) []int {
	if len(t.Shape) == 0 {
		return []int{1}
	}
	return t.Shape
}

// entryName returns the state_dict name of a layer's i-th tensor. It returns "" unless the tensor is an entry of the
// PyTorch module, or the transpose of one.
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

// owner describes the first layer that uses a tensor of the PyTorch module.
type owner struct {
	layer     string
	tensor    onnx.Tensor
	statistic bool
	frozen    bool
}

// canShare reports whether a later layer can share the tensor with its first user. They must be different layers with
// identical tensors, and either both or neither must be frozen. Running statistics are never shared.
func (o owner) canShare(later owner) bool {
	return equal(o.tensor, later.tensor) && o.layer != later.layer && o.frozen == later.frozen && !o.statistic && !later.statistic
}

// nameAfterModule adds the layers' tensors to the network under their names in the PyTorch module. It also records how
// the result differs from the module's state_dict.
func (im *importer) nameAfterModule(layers []*importedLayer) {
	owners, d := map[string]owner{}, &im.net.Differences
	for i, l := range layers {
		// Freeze a layer whose tensors are all known to be fixed in PyTorch.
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
			// The layer's settings must list a tensor that is shared, or that does not have its default name.
			if shared := len(owners) == count; shared || name != usual {
				names[t.Name] = name
			}
		}
		if len(names) > 0 {
			l.set("tensors", names)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(im.module.Entries)) {
		// Do not report batch normalization's counter as missing, because load_state_dict does not require it.
		if _, ok := owners[name]; !ok && im.module.Stores(name) && !strings.HasSuffix(name, "num_batches_tracked") {
			d.Missing = append(d.Missing, name)
		}
	}
	d.FoldedBatchNorm, d.GuessedNames = im.module.FoldedBatchNorm, im.module.Guessed
}

// claim chooses the name for one of a layer's tensors, and adds the tensor to the network unless it is shared with an
// earlier layer. The first string is the tensor's state_dict name, or "" if it has none. The second is lockstep's
// default name for it. If the state_dict name is empty or cannot be shared, the tensor gets an unused variant of the
// default name.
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

// mayBeTrained reports whether a constant could be a trainable parameter. It is false only if the PyTorch metadata
// shows that the constant is fixed.
func (im *importer) mayBeTrained(t onnx.Tensor) bool {
	e, _ := im.entry(t)
	return e.Kind == unknownEntry || e.Kind == parameterEntry
}
