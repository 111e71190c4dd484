package mixedprobe

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pieceSize is the approximate number of weights that are read into memory at once.
const pieceSize = 1 << 19

// network is a model backbone whose weight matrices are streamed from their files. It also holds the state that the
// layers share.
type network struct {
	input    nn.Value
	matrices []*nn.Tensor
	// rows is the number of input rows of a dense layer for one record. activations is the total number of inputs and
	// outputs of all dense layers for one record.
	rows, activations int

	frozen bool // see Model.Frozen
	phase  phase
	errors []float64 // relative gradient error of each dense layer, or the error of each channel of a frozen model
	err    error     // first error from reading a weight file

	reads, allReads int64 // number of matrix reads so far and in total, for progress reports
	report          func(done, total int64)

	wide, product []float32 // scratch buffers
}

// plan builds the backbone's network, with its dense and embedding layers replaced by versions that stream their
// weights.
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
			n.allReads += forwardPasses
			if !n.frozen {
				n.allReads += backwardPasses
			}
		case "embedding":
			node = custom(node, (&embedding{net: n, fields: node.Fields, table: n.addMatrix(node)}).fit)
			n.allReads += forwardPasses
		}
		spec.Model = append(spec.Model, node)
	}
	spec.Model = append(spec.Model, custom(nn.Node{}, (&head{net: n}).fit), nn.Node{Kind: "sequence_pool"})

	return nn.NewPlan(spec, nn.Input{
		Features: []nn.Feature{{Name: record.InputName, Value: n.input}},
		Targets:  []nn.Target{{Kind: nn.TargetValue, Shape: []int{1}}},
	})
}

// addMatrix registers and returns the tensor for a layer's weight. The layer sets the tensor's shape when the network
// is built.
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

// takeMatrices connects each registered weight matrix to the streamed tensor of the same name, and returns the
// remaining tensors.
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

// read streams a weight matrix from its file, and calls the callback for each block of consecutive rows. A failure is
// stored in n.err.
func (n *network) read(m *nn.Tensor, each func(piece []float32, first, rows int)) {
	if m.Stream == nil {
		n.err = fmt.Errorf("the weights file of %s does not support random access; copy the model to a local folder", m.Name)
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
