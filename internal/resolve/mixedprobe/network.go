package mixedprobe

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pieceSize is about the number of weights that are in memory at once.
const pieceSize = 1 << 19

// network is a backbone whose matrices stay in their files, with the state that its layers share.
type network struct {
	input    nn.Value
	matrices []*nn.Tensor
	// For one record: the rows of a dense layer, and the inputs and outputs of all.
	rows, activations int

	phase  phase
	errors []float64 // of each dense layer
	err    error     // the first failure to read

	reads, allReads int64 // of whole matrices
	report          func(done, total int64)

	wide, product []float32 // scratch
}

// plan fits the layers of a backbone, with streaming ones for those that have a matrix.
func (n *network) plan(layers []nn.Node) (*nn.Plan, error) {
	spec := nn.Spec{Loss: nn.Node{Kind: "mse"}, Optimizer: nn.Node{Kind: "sgd"}, Epochs: 1, StepsPerEpoch: 1, Lanes: 1}
	custom := func(node nn.Node, fit func(*nn.Site) nn.Fitted) nn.Node {
		node.Kind, node.Fields = fmt.Sprint("probe", len(spec.Custom.Layers)), nil
		spec.Custom.Layers = append(spec.Custom.Layers, nn.LayerKind{Entry: nn.Entry{Name: node.Kind}, Fit: fit})
		return node
	}

	for _, node := range layers {
		switch node.Kind {
		case "dense":
			node = custom(node, (&dense{net: n, fields: node.Fields, weight: n.addMatrix(node)}).fit)
			n.allReads += forwardPasses + backwardPasses
		case "embedding":
			node = custom(node, (&embedding{net: n, fields: node.Fields, table: n.addMatrix(node)}).fit)
			n.allReads += forwardPasses
		}
		spec.Model = append(spec.Model, node)
	}
	spec.Model = append(spec.Model, custom(nn.Node{}, randomGradient{}.fit), nn.Node{Kind: "sequence_pool"})

	return nn.NewPlan(spec, nn.Input{
		Features: []nn.Feature{{Name: nn.InputName, Value: n.input}},
		Targets:  []nn.Target{{Kind: nn.TargetValue, Shape: []int{1}}},
	})
}

// addMatrix returns the weight of a layer, which gives it a shape when it is fitted.
func (n *network) addMatrix(layer nn.Node) *nn.Tensor {
	m := &nn.Tensor{Name: layer.Name + ".weight"}
	n.matrices = append(n.matrices, m)
	return m
}

func (n *network) tensors() (all []nn.Tensor) {
	for _, m := range n.matrices {
		all = append(all, *m)
	}
	return all
}

// takeMatrices gives the matrices their streams, and returns the other tensors.
func (n *network) takeMatrices(tensors []nn.Tensor) (others []nn.Tensor) {
	for _, t := range tensors {
		if i := slices.IndexFunc(n.matrices, func(m *nn.Tensor) bool { return m.Name == t.Name }); i >= 0 {
			*n.matrices[i] = t
		} else {
			others = append(others, t)
		}
	}
	return others
}

// read calls each with some rows of a matrix at a time.
func (n *network) read(m *nn.Tensor, each func(piece []float32, first, rows int)) {
	if m.Stream == nil {
		n.err = fmt.Errorf("the file of %s has no random access; copy the model to a folder", m.Name)
	}
	if n.err != nil {
		return
	}

	n.reads++
	n.report(n.reads, n.allReads)

	first, columns := 0, m.Shape[1]
	rows := max(pieceSize/columns/tensor.Int8Block, 1) * tensor.Int8Block
	n.err = m.Stream.Pieces(rows*columns, func(piece []float32, bf16 []uint16) error {
		if len(bf16) > 0 {
			piece = resize(&n.wide, len(bf16))
			for i, half := range bf16 {
				piece[i] = math.Float32frombits(uint32(half) << 16)
			}
		}
		each(piece, first, len(piece)/columns)
		first += len(piece) / columns
		return nil
	})
}

func resize(scratch *[]float32, size int) []float32 {
	*scratch = slices.Grow((*scratch)[:0], size)[:size]
	return *scratch
}
