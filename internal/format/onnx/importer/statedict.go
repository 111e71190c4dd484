package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// The constants in an ONNX file differ from the tensors of the PyTorch module that it was exported from. PyTorch's
// exporters deduplicate equal tensors, drop a bias of zeros, write ones and zeros for a missing weight or bias, and
// precompute transposed weights. restoreModule undoes these changes as far as possible, using what each of the two
// exporters records:
//
//	dynamo=True    the graph lists the state_dict, and each node records its PyTorch call (statedict_dynamo.go)
//	dynamo=False   constants keep their names unless folded, and node names include the module (statedict_script.go)

// entryKind is the role of a tensor in a PyTorch module, such as parameter or buffer.
type entryKind int

// These are the roles that a module's tensor can have. All except constantEntry appear in the state_dict.
const (
	unknownEntry entryKind = iota // unknownEntry is either a parameter or a buffer, but the file does not show which.
	parameterEntry
	bufferEntry
	constantEntry // constantEntry is a non-persistent buffer, or a plain tensor attribute.
)

// moduleEntry describes one tensor of a PyTorch module.
type moduleEntry struct {
	Kind entryKind
	// Value holds the tensor's data as PyTorch stores it. It is empty if the ONNX file lacks the tensor, or has only a
	// rearranged copy, such as its transpose.
	Value onnx.Tensor
}

// torchModule holds what an ONNX file reveals about the PyTorch module that it was exported from.
type torchModule struct {
	// Entries holds the module's tensors, indexed by their PyTorch names.
	Entries map[string]moduleEntry
	// Cells maps each recurrent node to the PyTorch module and layer index that its weights belong to.
	Cells map[*pb.NodeProto]recurrentCell
	// Training is true if a batch normalization node shows that the module was exported in training mode.
	Training bool
	// FoldedBatchNorm is true if the exporter merged a batch normalization into the preceding layer.
	FoldedBatchNorm bool
	// Guessed is true if the exporter's constant folding has lost the names of some tensors. Any weight tying between
	// those tensors is lost too.
	Guessed bool

	constants map[string]onnx.Tensor
	// fillers lists, for each node, the inputs that the exporter filled in although the module has no such tensor.
	fillers map[*pb.NodeProto][]int
}

// recurrentCell identifies one layer of a stacked recurrent PyTorch module.
type recurrentCell struct {
	Prefix string // Prefix is the common prefix of the module's tensor names, such as "encoder.rnn.".
	Layer  int
}

// Name converts a tensor name of a single-layer RNN, such as weight_ih_l0_reverse, to the full state_dict name for this
// layer.
func (c recurrentCell) Name(tensor string) string {
	return c.Prefix + strings.Replace(tensor, "_l0", fmt.Sprintf("_l%d", c.Layer), 1)
}

// restoreModule reconstructs the PyTorch module behind an ONNX file. It replaces the nodes with copies whose inputs
// refer to the module's tensors, and adds those tensors to the constants. Each is named after its state_dict entry,
// with a suffix if it is transposed. A weight or bias that the module does not have becomes an omitted input. The graph
// still computes the same function.
//
// It returns nil, and changes nothing, if the file has no information about a module.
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
	// Copy the nodes, so that changing their inputs does not modify the caller's model.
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

// OmitFillers removes the all-ones weights and all-zeros biases that the exporter added to a node, although the module
// has no such tensors. It verifies their values instead of trusting the metadata, so call it again after constant
// folding has computed the node's inputs. The receiver may be nil.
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

// Stores reports whether the module's state_dict contains the named tensor. The receiver may be nil.
func (m *torchModule) Stores(name string) bool {
	if m == nil {
		return false
	}
	e, ok := m.Entries[name]
	return ok && e.Kind != constantEntry
}

const transposedSuffix = " (transposed)"

// transposedName returns the name for the transpose of the named matrix. Applying it twice gives the original name.
func transposedName(name string) string {
	if original := originalName(name); original != name {
		return original
	}
	return name + transposedSuffix
}

// originalName removes the suffix that marks a transposed constant, which leaves its state_dict name.
func originalName(name string) string { return strings.TrimSuffix(name, transposedSuffix) }

// bind replaces a node's input i with a new constant that has the given data and name.
func (m *torchModule) bind(n *pb.NodeProto, i int, t onnx.Tensor, name string) {
	key := fmt.Sprintf("%s\x00%d", name, len(m.constants))
	t.Name = name
	m.constants[key], n.Input[i] = t, key
}

// floats returns a node's input i, and reports whether it is a float constant.
func (m *torchModule) floats(n *pb.NodeProto, i int) (t onnx.Tensor, ok bool) {
	if i < len(n.GetInput()) {
		t = m.constants[n.GetInput()[i]]
	}
	return t, t.F32 != nil
}

// isNeutral reports whether a node's input i has no effect, because it is a weight of all ones or a bias of all zeros.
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
