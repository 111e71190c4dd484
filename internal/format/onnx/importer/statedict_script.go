package importer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// With dynamo=False, a tensor of the module is a constant of its name; equal ones are read through Identity.
// Constant folding replaces some weights with constants such as onnx::MatMul_26. The name of the node that
// reads one, such as /fc/MatMul, says to which module it belongs.

// scopeOf returns the PyTorch name of the layer that a node belongs to: layer1.0.conv1 for the
// node /layer1/layer1.0/conv1/Conv, because PyTorch repeats the name of a list in those of its
// layers. It returns other names unchanged.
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

// tensorPrefix returns what the names of the tensors of a node's module begin with.
func tensorPrefix(n *pb.NodeProto) string {
	if scope := scopeOf(n.GetName()); scope != n.GetName() {
		return scope + "."
	}
	return ""
}

// restoreScopes takes the named constants for the entries, and names folded weights after their nodes.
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
			if !products[p] { // a module that multiplies twice is not a Linear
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

// guess names input i of n, and reports true, if it is a folded constant.
func (m *torchModule) guess(n *pb.NodeProto, i int, name string) bool {
	t, _ := m.floats(n, i)
	if isFolded(t) {
		m.bind(n, i, t, name)
		m.setValue(originalName(name), m.Entries[originalName(name)].Value) // adds the entry if it is new
	}
	return isFolded(t)
}

// isFolded reports whether the exporter has computed a constant of floats in advance.
func isFolded(t onnx.Tensor) bool { return t.F32 != nil && strings.HasPrefix(t.Name, "onnx::") }

// linearPrefix returns the prefix of the Linear that the nodes begin with. Its bias knows best:
// the second call of a module fc has the scope fc_1.
func (m *torchModule) linearPrefix(nodes []*pb.NodeProto) string {
	if len(nodes) > 1 && nodes[1].GetOpType() == "Add" && tensorPrefix(nodes[1]) == tensorPrefix(nodes[0]) {
		if t, _ := m.floats(nodes[1], 0); strings.HasSuffix(t.Name, ".bias") {
			return strings.TrimSuffix(t.Name, "bias")
		}
	}
	return tensorPrefix(nodes[0])
}

// addCell records a recurrent node, and the entries that it reads.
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
