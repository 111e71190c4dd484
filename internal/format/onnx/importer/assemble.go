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
	inputs     []int         // indices of layers; -1 is the input of the network
	tensors    []onnx.Tensor // under their names within the layer
	hasBuffers bool
	sources    []onnx.Tensor // the constants of the file that the tensors were made from
}

// assemble builds the network from the layers that the output depends on. Others were only
// needed for their shapes.
func (im *importer) assemble(output int) {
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
	doubtful := func(t onnx.Tensor) bool { return im.mayBeTrained(t) && (len(t.F32) > 1 || im.module.Stores(t.Name)) }
	for i, l := range layers {
		im.net.Model = append(im.net.Model, l.Node)
		if l.frozen() && slices.ContainsFunc(l.sources, doubtful) {
			im.net.Frozen = append(im.net.Frozen, l.label(i))
		}
	}
}

// nameAfterLayers adds the tensors of the layers to the network, under their default names.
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

// label returns the prefix of the layer's tensors, if it is layer i.
func (l *importedLayer) label(i int) string {
	if l.Name == "" {
		return strconv.Itoa(i)
	}
	return l.Name
}

// nameOf returns the name of layer i, and first gives it one if it has none.
func (im *importer) nameOf(layers []*importedLayer, i int) string {
	if i < 0 {
		return "input"
	}
	if layers[i].Name == "" {
		layers[i].Name = im.uniqueName(fmt.Sprintf("%s_%d", layers[i].Kind, i))
	}
	return layers[i].Name
}
