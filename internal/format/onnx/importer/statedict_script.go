package importer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file reconstructs the PyTorch module for files that were exported with dynamo=False. Each module tensor is then
// a constant with its state_dict name, and duplicates are read through an Identity node. Constant folding replaces some
// weights with anonymous constants such as onnx::MatMul_26. Their module is inferred from the name of the node that
// uses them, such as /fc/MatMul.

// scopeOf converts a node name to the name of its PyTorch module. For example, /layer1/layer1.0/conv1/Conv gives
// layer1.0.conv1. The first part is dropped there because PyTorch repeats a list's name in the names of its elements.
// Names of any other form are returned unchanged.
func scopeOf(node string) string {
	steps := strings.Split(node, "/")
	if steps[0] != "" || len(steps) < 3 {
		return node
	}
	var names []string
	for _, step := range steps[1 : len(steps)-1] {
		if n := len(names); n > 0 && strings.HasPrefix(step, names[n-1]+".") {
			names[n-1] = step
		} else {
			names = append(names, step)
		}
	}
	return strings.Join(names, ".")
}

// tensorPrefix returns the state_dict prefix of the module that a node belongs to, such as "fc.".
func tensorPrefix(n *pb.NodeProto) string {
	if scope := scopeOf(n.GetName()); scope != n.GetName() {
		return scope + "."
	}
	return ""
}

// restoreScopes treats the constants that still have their names as state_dict entries. It guesses the names of folded
// weights from the names of their nodes.
func (m *torchModule) restoreScopes(nodes []*pb.NodeProto) {
	for name, t := range m.constants {
		if _, err := strconv.Atoi(name); err != nil && t.F32 != nil && !strings.Contains(name, "::") && !strings.HasPrefix(name, "/") {
			m.Entries[name] = moduleEntry{Value: t}
		}
	}
	layers, groupNorms, products := map[string]int{}, map[string]bool{}, map[string]bool{}
	for i, n := range nodes {
		p := tensorPrefix(n)
		switch op := n.GetOpType(); op {
		case "Conv", "ConvTranspose":
			weight, bias := m.guess(n, 1, p+"weight"), m.guess(n, 2, p+"bias")
			m.FoldedBatchNorm = m.FoldedBatchNorm || weight && bias
		case "MatMul":
			if !products[p] { // Only a module's first product can be the weight of a Linear.
				products[p] = m.guess(n, 1, transposedName(m.linearPrefix(nodes[i:])+"weight"))
			}
		case "BatchNormalization", "LayerNormalization", "InstanceNormalization":
			m.Training = m.Training || intAttribute(n, "training_mode", 0) == 1
			groupNorms[p] = op == "InstanceNormalization" && p != ""
			m.fillers[n] = slices.DeleteFunc([]int{1, 2}, func(i int) bool { t, ok := m.floats(n, i); return !ok || m.Stores(t.Name) })
		case "Mul", "Add":
			if groupNorms[p] {
				m.guess(n, 1, p+map[string]string{"Mul": "weight", "Add": "bias"}[op])
			}
		case "RNN", "LSTM", "GRU":
			m.addCell(n, recurrentCell{Prefix: p, Layer: layers[p]})
			layers[p]++
		}
	}
}

// guess assigns a state_dict name to a node's input i, if that input is an anonymous constant from PyTorch's constant
// folding. It reports whether it did.
func (m *torchModule) guess(n *pb.NodeProto, i int, name string) bool {
	t, _ := m.floats(n, i)
	if isFolded(t) {
		m.bind(n, i, t, name)
		// Create the entry if it is new, and keep its value otherwise.
		m.setValue(originalName(name), m.Entries[originalName(name)].Value)
	}
	return isFolded(t)
}

// isFolded reports whether a tensor is an anonymous float constant from PyTorch's constant folding.
func isFolded(t onnx.Tensor) bool { return t.F32 != nil && strings.HasPrefix(t.Name, "onnx::") }

// linearPrefix returns the state_dict prefix of the Linear module whose MatMul is the first of the nodes. It prefers
// the name of the bias, because node names can mislead: the second call of a module fc has the scope fc_1.
func (m *torchModule) linearPrefix(nodes []*pb.NodeProto) string {
	if len(nodes) > 1 && nodes[1].GetOpType() == "Add" && tensorPrefix(nodes[1]) == tensorPrefix(nodes[0]) {
		if t, _ := m.floats(nodes[1], 0); strings.HasSuffix(t.Name, ".bias") {
			return strings.TrimSuffix(t.Name, "bias")
		}
	}
	return tensorPrefix(nodes[0])
}

// addCell records a recurrent node, and adds the state_dict entries that its weights correspond to.
func (m *torchModule) addCell(n *pb.NodeProto, c recurrentCell) {
	m.Cells[n] = c
	w, folded := m.floats(n, 1)
	if !folded || len(w.Shape) != 3 {
		return
	}
	tensors := []string{"weight_ih_l0", "weight_hh_l0"}
	if _, ok := m.floats(n, 3); ok {
		tensors = append(tensors, "bias_ih_l0", "bias_hh_l0")
	}
	for _, t := range tensors {
		m.Entries[c.Name(t)] = moduleEntry{}
		if w.Shape[0] == 2 {
			m.Entries[c.Name(t+"_reverse")] = moduleEntry{}
		}
	}
}
