package importer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// These are the metadata keys that torch.onnx.export writes with dynamo=True. The graph's signature has one line for
// each tensor of the module. Each node's metadata holds the PyTorch call from which the node was generated:
//
//	p_fc_weight: PARAMETER target='fc.weight'
//	%linear : [num_users=1] = call_function[target=torch.ops.aten.linear.default](args = (%x, %p_fc_weight), kwargs = {})
//
// The names of the initializers are unreliable, because the ONNX optimizer gives all equal tensors the name of the
// first one.
const (
	signatureKey = "pkg.torch.export.ExportedProgram.graph_signature"
	callKey      = "pkg.torch.onnx.fx_node"
)

// noneArgument is the text that a PyTorch call has in place of a weight or bias that the module lacks.
const noneArgument = "None"

func property(metadata []*pb.StringStringEntryProto, key string) string {
	for _, p := range metadata {
		if p.GetKey() == key {
			return p.GetValue()
		}
	}
	return ""
}

// readSignature adds an entry for each module tensor that the graph's metadata lists. It returns a map from the
// placeholders that calls use, such as %p_fc_weight, to the tensors' names.
func (m *torchModule) readSignature(g *pb.GraphProto) map[string]string {
	names := map[string]string{}
	line := regexp.MustCompile(`(?m)^(\w+): (PARAMETER|BUFFER|CONSTANT_TENSOR) target='(.+)'( persistent=False)?`)
	for _, match := range line.FindAllStringSubmatch(property(g.GetMetadataProps(), signatureKey), -1) {
		kind := constantEntry
		if match[2] == "PARAMETER" {
			kind = parameterEntry
		} else if match[2] == "BUFFER" && match[4] == "" {
			kind = bufferEntry
		}
		names["%"+match[1]], m.Entries[match[3]] = match[3], moduleEntry{Kind: kind}
	}
	return names
}

// call is a call of one of PyTorch's ATen operators, parsed from a node's metadata.
type call struct {
	result, op string
	args       []string // args has one item per argument: the name of a module tensor, noneArgument, or "" for anything else.
	entries    []string // entries lists all module tensors among the arguments, including those inside list arguments.
}

// parseCall parses the PyTorch call from which a node was generated. The result's op is empty if the node has no such
// metadata. It is also empty if the call has keyword arguments, such as add's alpha, which could change the meaning of
// the other arguments.
func parseCall(n *pb.NodeProto, placeholders map[string]string) (c call) {
	result, rest, _ := strings.Cut(property(n.GetMetadataProps(), callKey), " : ")
	_, rest, _ = strings.Cut(rest, "target=torch.ops.aten.")
	target, rest, _ := strings.Cut(rest, "](args = (")
	args, plain := strings.CutSuffix(rest, "), kwargs = {})")
	c.result = result
	if plain {
		c.op, _, _ = strings.Cut(target, ".")
	}
	depth := 0
	for word := range strings.SplitSeq(args, ", ") {
		name := placeholders[strings.Trim(word, "[](),")]
		if name != "" {
			c.entries = append(c.entries, name)
		}
		if depth == 0 && word == noneArgument {
			name = noneArgument
		}
		if depth == 0 {
			c.args = append(c.args, name)
		}
		depth += strings.Count(word, "[") - strings.Count(word, "]")
	}
	return c
}

// The method call.positions maps an ONNX node's inputs to the argument indices of a PyTorch call. These special values
// mark the inputs that have no such index.
const (
	notAWeight   = -1      // notAWeight marks a node input that is not a weight.
	absentWeight = 1 << 30 // absentWeight marks a node input for which the module has no tensor.
)

// positions maps the inputs of an ONNX node of type op to the arguments of this PyTorch call. It returns one argument
// index per input, or nil if the mapping is unknown.
func (c call) positions(op string) []int {
	if strings.HasPrefix(c.op, "conv") && is(op, "Conv", "ConvTranspose") {
		return []int{notAWeight, 1, 2}
	}
	if strings.Contains(c.op, "batch_norm") && op == "BatchNormalization" {
		return []int{notAWeight, 1, 2, 3, 4}
	}
	switch strings.TrimPrefix(c.op, "native_") + " " + op {
	case "linear Gemm", "instance_norm InstanceNormalization":
		return []int{notAWeight, 1, 2}
	case "linear Transpose":
		return []int{1}
	case "linear MatMul":
		return []int{notAWeight, 1}
	case "linear Add":
		return []int{notAWeight, 2}
	case "addmm Gemm":
		return []int{notAWeight, 2, 0}
	case "layer_norm LayerNormalization":
		return []int{notAWeight, 2, 3}
	case "group_norm InstanceNormalization":
		return []int{notAWeight, absentWeight, absentWeight}
	case "group_norm Mul":
		return []int{notAWeight, 2}
	case "group_norm Add":
		return []int{notAWeight, 3}
	case "embedding Gather", "mul Mul", "add Add", "sub Sub", "div Div", "matmul MatMul", "mm MatMul":
		return []int{0, 1}
	}
	return nil
}

// restoreCalls recovers the state_dict names of each node's constants, from the arguments of the node's PyTorch call.
func (m *torchModule) restoreCalls(nodes []*pb.NodeProto, placeholders map[string]string) {
	calls, claimed, layers := make([]call, len(nodes)), map[string]bool{}, map[string]int{}
	for i, n := range nodes {
		calls[i] = parseCall(n, placeholders)
		for _, name := range calls[i].entries {
			claimed[name] = true
		}
	}
	for i, n := range nodes {
		c := calls[i]
		if strings.Contains(c.op, "batch_norm") {
			m.Training = m.Training || strings.HasSuffix(c.op, "_functional")
			m.FoldedBatchNorm = m.FoldedBatchNorm || is(n.GetOpType(), "Conv", "ConvTranspose", "Gemm")
		}
		for _, name := range c.entries {
			if p, first := strings.CutSuffix(name, "weight_ih_l0"); first && is(n.GetOpType(), "RNN", "LSTM", "GRU") {
				m.Cells[n] = recurrentCell{Prefix: p, Layer: layers[c.result]}
				layers[c.result]++
			}
		}
		m.checkNames(n, c, claimed)
		m.bindArguments(n, c)
	}
}

// checkNames corrects misleading names among a node's constants. The optimizer merges equal tensors, so a constant can
// carry the name of a module tensor that the node's call does not use. Such a constant loses its name. If no call
// mentions a tensor, as happens after a fusion, the tensor belongs to the first node that reads it.
func (m *torchModule) checkNames(n *pb.NodeProto, c call, claimed map[string]bool) {
	for i := range n.GetInput() {
		t, ok := m.floats(n, i)
		if _, listed := m.Entries[t.Name]; !ok || !listed {
			continue
		}
		if claimed[t.Name] && !slices.Contains(c.entries, t.Name) {
			m.bind(n, i, t, "")
			continue
		}
		claimed[t.Name] = true
		m.setValue(t.Name, t)
	}
}

func (m *torchModule) setValue(name string, t onnx.Tensor) {
	m.Entries[name] = moduleEntry{Kind: m.Entries[name].Kind, Value: t}
}

// bindArguments makes a node's weight inputs correspond exactly to the tensor arguments of its PyTorch call.
func (m *torchModule) bindArguments(n *pb.NodeProto, c call) {
	op := n.GetOpType()
	for i, at := range c.positions(op) {
		if at == notAWeight {
			continue
		}
		name := noneArgument
		if at < len(c.args) {
			name = c.args[at]
		}
		t, constant := m.floats(n, i)
		switch {
		case name == "":
		case i >= len(n.GetInput()):
			m.restoreBias(n, i, name)
		case name == noneArgument && i == 0: // The first input is never optional, so the metadata must be damaged.
		case name == noneArgument:
			m.fillers[n] = append(m.fillers[n], i)
		// Other nodes that were generated from the same PyTorch call compute this input, so there is no constant to
		// rename.
		case !constant:
		case c.op == "linear" && i == 1 && op != "Add" && intAttribute(n, "transB", 0) == 0:
			m.bind(n, i, t, transposedName(name))
		// The file stores the weight of a group normalization with extra axes. Rename the constant, but do not use it
		// as the value of the state_dict entry.
		case strings.HasSuffix(c.op, "group_norm"):
			m.bind(n, i, t, name)
		default:
			m.bind(n, i, t, name)
			m.setValue(name, t)
		}
	}
}

// restoreBias gives a convolution or Gemm node back the bias that the ONNX optimizer removed. The optimizer removes
// only biases that are all zeros, so the values are known.
func (m *torchModule) restoreBias(n *pb.NodeProto, i int, name string) {
	w, _ := m.floats(n, 1)
	if name == noneArgument || i != 2 || len(w.Shape) < 2 {
		return
	}
	var units int
	switch n.GetOpType() {
	case "Conv":
		units = w.Shape[0]
	case "ConvTranspose":
		units = w.Shape[1] * intAttribute(n, "group", 1)
	case "Gemm":
		units = w.Shape[0]
		if intAttribute(n, "transB", 0) == 0 {
			units = w.Shape[1]
		}
	}
	if units > 0 && units <= len(w.F32) {
		n.Input = append(n.Input, "")
		m.bind(n, i, onnx.Tensor{Shape: []int{units}, F32: make([]float32, units)}, name)
	}
}
