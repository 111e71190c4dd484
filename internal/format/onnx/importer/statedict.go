package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// The constants of an ONNX file are not the tensors of the PyTorch module that it was exported from. The
// exporters store equal tensors once, drop a bias of zeros, write ones and zeros for a missing weight or bias,
// and compute transposed weights in advance.
// restoreModule undoes that as far as the file allows:
//
//	dynamo=True    the graph lists the state_dict, and each node names the call that it is part of (statedict_dynamo.go)
//	dynamo=False   constants keep their names unless they were folded, and nodes name their module (statedict_script.go)

// entryKind says how a module treats a tensor.
type entryKind int

// The kinds of tensors. All but constantEntry are in the state_dict.
const (
	unknownEntry entryKind = iota // a parameter or a buffer
	parameterEntry
	bufferEntry
	constantEntry // a buffer that is not persistent, or a plain attribute
)

// moduleEntry is a tensor of the module.
type moduleEntry struct {
	Kind entryKind
	// Value has no elements if the file holds the tensor only in another layout, or not at all.
	Value onnx.Tensor
}

// torchModule holds what a file says of its module.
type torchModule struct {
	// Entries holds the tensors by their names in the module.
	Entries map[string]moduleEntry
	// Cells says which tensors the recurrent nodes read.
	Cells map[*pb.NodeProto]recurrentCell
	// Training is set if a batch normalization shows that the module was in training mode.
	Training bool
	// FoldedBatchNorm is set if the exporter merged a batch normalization into the layer before it.
	FoldedBatchNorm bool
	// Guessed is set if constant folding has lost the names of tensors, and with them any tie between them.
	Guessed bool

	constants map[string]onnx.Tensor
	fillers   map[*pb.NodeProto][]int // the inputs for which the module has no tensor
}

// recurrentCell is one layer of a recurrent module.
type recurrentCell struct {
	Prefix string // of the module's tensors, such as "encoder.rnn."
	Layer  int
}

// Name returns the name in the module of a tensor of the layer, such as weight_ih_l0_reverse.
func (c recurrentCell) Name(tensor string) string {
	return c.Prefix + strings.Replace(tensor, "_l0", fmt.Sprintf("_l%d", c.Layer), 1)
}

// restoreModule replaces the nodes with copies that read the tensors of the module, and adds those to the
// constants. Such a constant is named after its entry, directly or through transposedName. A weight or bias
// that the module does not have becomes an omitted input. The nodes compute the same as before.
//
// It returns nil, and changes nothing, if the file does not describe a module.
func restoreModule(file *onnx.Model, nodes []*pb.NodeProto, constants map[string]onnx.Tensor) *torchModule {
	m := &torchModule{Entries: map[string]moduleEntry{}, Cells: map[*pb.NodeProto]recurrentCell{}, constants: constants, fillers: map[*pb.NodeProto][]int{}}
	var placeholders map[string]string
	if slices.ContainsFunc(nodes, func(n *pb.NodeProto) bool { return property(n.GetMetadataProps(), callKey) != "" }) {
		placeholders = m.readSignature(file.Graph)
	}
	scoped := slices.ContainsFunc(nodes, func(n *pb.NodeProto) bool { return strings.HasPrefix(n.GetName(), "/") })
	if file.Producer != "pytorch" || len(placeholders) == 0 && !scoped {
		return nil
	}
	for i, n := range nodes {
		nodes[i] = &pb.NodeProto{Name: n.GetName(), OpType: n.GetOpType(), Domain: n.GetDomain(), Attribute: n.GetAttribute(),
			Input: slices.Clone(n.GetInput()), Output: n.GetOutput(), MetadataProps: n.GetMetadataProps()}
	}
	if len(placeholders) > 0 {
		m.restoreCalls(nodes, placeholders)
	} else {
		m.restoreScopes(nodes)
		m.Guessed = slices.ContainsFunc(file.Tensors(), isFolded)
	}
	for _, n := range nodes {
		m.OmitFillers(n)
	}
	return m
}

// OmitFillers removes from n each weight of ones and bias of zeros that the module does not have. It never trusts
// the metadata alone, so call it again once the inputs that other nodes compute are constants. m may be nil.
func (m *torchModule) OmitFillers(n *pb.NodeProto) {
	if m == nil {
		return
	}
	for _, i := range m.fillers[n] {
		switch {
		case !m.isNeutral(n, i):
		case is(n.GetOpType(), "Mul", "Add"):
			n.OpType, n.Input = "Identity", n.Input[:1]
		default:
			n.Input[i] = ""
		}
	}
}

// Stores reports whether the state_dict has a tensor. m may be nil.
func (m *torchModule) Stores(name string) bool {
	if m == nil {
		return false
	}
	e, ok := m.Entries[name]
	return ok && e.Kind != constantEntry
}

const transposedSuffix = " (transposed)"

// transposedName returns the name for the transpose of a matrix. It is its own inverse.
func transposedName(name string) string {
	if original := originalName(name); original != name {
		return original
	}
	return name + transposedSuffix
}

// originalName returns the name of the entry that a constant holds, transposed or not.
func originalName(name string) string { return strings.TrimSuffix(name, transposedSuffix) }

// bind makes input i of n read t under the given name.
func (m *torchModule) bind(n *pb.NodeProto, i int, t onnx.Tensor, name string) {
	key := fmt.Sprintf("%s\x00%d", name, len(m.constants))
	t.Name = name
	m.constants[key], n.Input[i] = t, key
}

// floats returns input i of n if it is a constant of floats.
func (m *torchModule) floats(n *pb.NodeProto, i int) (t onnx.Tensor, ok bool) {
	if i < len(n.GetInput()) {
		t = m.constants[n.GetInput()[i]]
	}
	return t, t.F32 != nil
}

// isNeutral reports whether input i of n is a weight of ones or a bias of zeros.
func (m *torchModule) isNeutral(n *pb.NodeProto, i int) bool {
	neutral := float32(0)
	if i == 1 && n.GetOpType() != "Add" {
		neutral = 1
	}
	t, ok := m.floats(n, i)
	return ok && !slices.ContainsFunc(t.F32, func(v float32) bool { return v != neutral })
}

func intAttribute(n *pb.NodeProto, name string, fallback int) int {
	for _, a := range n.GetAttribute() {
		if a.GetName() == name {
			return int(a.GetI())
		}
	}
	return fallback
}

func is(word string, oneOf ...string) bool { return slices.Contains(oneOf, word) }
