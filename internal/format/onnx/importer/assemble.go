package importer

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// importedLayer is a layer of the network under construction.
type importedLayer struct {
	nn.Node
	inputs     []int         // inputs holds the indices of the layers that feed this layer. The index -1 is the network's input.
	tensors    []onnx.Tensor // tensors holds the layer's weights under their local names, such as "bias".
	hasBuffers bool
	sources    []onnx.Tensor // sources holds the ONNX constants from which the layer's tensors were made.
}

// assemble builds the final network from the layers that the output depends on. It drops the other layers, which were
// needed only to compute shapes.
func (im *importer) assemble(output int) {
	// Walk backward from the output to find the layers that it depends on.
	needed := map[int]bool{output: true}
	for i := output; i >= 0; i-- {
		for _, in := range im.layers[i].inputs {
			needed[in] = needed[in] || needed[i]
		}
	}
	var layers []*importedLayer
	index := map[int]int{-1: -1}
	for i, l := range im.layers {
		if !needed[i] {
			continue
		}
		// A layer must list its inputs explicitly, unless its only input is the previous layer.
		if len(l.inputs) > 1 || index[l.inputs[0]] != len(layers)-1 {
			for _, in := range l.inputs {
				l.From = append(l.From, im.nameOf(layers, index[in]))
			}
		}
		index[i], layers = len(layers), append(layers, l)
	}
	if im.module != nil {
		im.nameAfterModule(layers)
	} else {
		im.nameAfterLayers(layers)
	}
	// Report the frozen layers that hold a tensor which might really be a trainable parameter. A scalar is reported
	// only if it is in the state_dict of the PyTorch module that the file was exported from.
	doubtful := func(t onnx.Tensor) bool { return im.mayBeTrained(t) && (len(t.F32) > 1 || im.module.Stores(t.Name)) }
	for i, l := range layers {
		im.net.Model = append(im.net.Model, l.Node)
		if l.frozen() && slices.ContainsFunc(l.sources, doubtful) {
			im.net.Frozen = append(im.net.Frozen, l.label(i))
		}
	}
}

// nameAfterLayers adds the layers' tensors to the network under lockstep's default names, which have the form
// layer.tensor.
func (im *importer) nameAfterLayers(layers []*importedLayer) {
	im.tieSharedWeights(layers)
	for i, l := range layers {
		for _, t := range l.tensors {
			t.Name = l.label(i) + "." + t.Name
			im.net.Tensors = append(im.net.Tensors, t)
		}
	}
}

func (l *importedLayer) set(field string, value any) {
	if l.Fields == nil {
		l.Fields = map[string]any{}
	}
	l.Fields[field] = value
}

// label returns the prefix of the layer's tensor names. That is the layer's name, or its index i if it has no name.
func (l *importedLayer) label(i int) string {
	if l.Name == "" {
		return strconv.Itoa(i)
	}
	return l.Name
}

// nameOf returns the name of layer i, after generating a name if the layer has none.
func (im *importer) nameOf(layers []*importedLayer, i int) string {
	if i < 0 {
		return "input"
	}
	if layers[i].Name == "" {
		layers[i].Name = im.uniqueName(fmt.Sprintf("%s_%d", layers[i].Kind, i))
	}
	return layers[i].Name
}
