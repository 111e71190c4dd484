package importer

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file recognizes layers that lockstep exports as several operators. The importer guesses the layer and its
// settings from the first few operators. It then exports that layer as a template, and compares the template with the
// file.

// candidate is a guess at a layer that starts at some node, along with the names of the layer's inputs.
type candidate struct {
	node nn.Node
	in   []string
}

// matchTemplate checks whether the nodes from index i onward are the exported form of a single layer, and adds that
// layer if they are. It returns the number of nodes that it consumed, or 0.
func (im *importer) matchTemplate(i int) (int, error) {
	for _, g := range im.candidates(i) {
		variables := make([]variable, len(g.in))
		values := make([]nn.Value, len(g.in))
		known := true
		for j, name := range g.in {
			f, ok := im.variables[name]
			known = known && ok && f.column < 0 && f.batchFirst()
			variables[j], values[j] = f, f.value
		}
		if !known {
			continue
		}
		// Export the guessed layer, and compare its operators with the file's. A guess that does not fit is not an
		// error.
		args, fitted, err := layer.FitOne(g.node, im.net.Input, values...)
		if err != nil {
			continue
		}
		t := &template{Template: exporter.NewTemplate(g.node.Kind, args, fitted, values), kind: g.node.Kind, bound: map[string]string{}}
		if !t.matches(im, im.nodes[i:], g.in) || !im.canFuse(fill(len(t.Nodes), func(at int) int { return i + at })) {
			continue
		}
		for j := range variables {
			if variables[j], err = im.inFileOrder(variables[j]); err != nil {
				return 0, im.fail(im.nodes[i], "%v", err)
			}
		}
		tensors, sources := t.tensors(im)
		out, err := im.add(t.title, g.node, tensors, sources, variables...)
		if err != nil {
			return 0, im.fail(im.nodes[i], "%v", err)
		}
		im.define(t.bound[t.Output], out)
		return len(t.Nodes), nil
	}
	return 0, nil
}

// template is the exported form of a guessed layer, with placeholder names, while it is being matched against the file.
type template struct {
	exporter.Template
	kind  string
	bound map[string]string // bound maps each placeholder name in the template to the matching name in the file.
	title string
}

// matches reports whether the given nodes begin with the template's operators. Along the way, it binds the template's
// placeholder names to the names in the file.
func (t *template) matches(im *importer, nodes []*pb.NodeProto, in []string) bool {
	written := t.Nodes
	if len(nodes) < len(written) {
		return false
	}
	t.bound[t.Tokens] = im.input
	for i, name := range in {
		t.bound[t.Inputs[i]] = name
	}
	for i, want := range written {
		got := nodes[i]
		if got.GetOpType() != want.GetOpType() || got.GetDomain() != "" || len(got.GetInput()) != len(want.GetInput()) ||
			len(got.GetOutput()) != len(want.GetOutput()) || !equalAttributes(got.GetAttribute(), want.GetAttribute()) {
			return false
		}
		for j, name := range want.GetInput() {
			if !t.same(im, name, got.GetInput()[j]) {
				return false
			}
		}
		for j, name := range want.GetOutput() {
			if (name == "") != (got.GetOutput()[j] == "") {
				return false
			}
			t.bound[name] = got.GetOutput()[j]
		}
		t.title = got.GetName()
	}
	return true
}

// same reports whether an operator's input in the template matches the corresponding input in the file. The two strings
// are the input's name in the template and its name in the file. A weight needs only the same shape, whereas any other
// constant must also have the same values.
func (t *template) same(im *importer, want, got string) bool {
	if bound, ok := t.bound[want]; ok {
		return bound == got
	}
	i := slices.IndexFunc(t.Constants, func(c onnx.Tensor) bool { return c.Name == want })
	c, ok := im.constant[got]
	if i < 0 || !ok || im.dynamic[got] != nil {
		return want == "" && got == ""
	}
	t.bound[want] = got
	ours := t.Constants[i]
	_, isWeight := exporter.WeightName(ours)
	return slices.Equal(ours.Shape, c.Shape) && (isWeight || bytes.Equal(onnx.Encode(ours).GetRawData(), onnx.Encode(c).GetRawData()))
}

func equalAttributes(a, b []*pb.AttributeProto) bool {
	if len(a) != len(b) {
		return false
	}
	for _, x := range a {
		if !slices.ContainsFunc(b, func(y *pb.AttributeProto) bool { return proto.Equal(x, y) }) {
			return false
		}
	}
	return true
}

// tensors returns the matched weights twice: converted to the layer's names and layout, and as they appear in the file.
func (t *template) tensors(im *importer) (out, sources []onnx.Tensor) {
	c, recurrent := exporter.Cells()[t.kind]
	for _, ours := range t.Constants {
		if name, ok := exporter.WeightName(ours); ok {
			w := im.constant[t.bound[ours.Name]]
			sources = append(sources, w)
			w.Name = name
			out = append(out, w)
		}
	}
	if recurrent {
		return splitGates(c, out), sources
	}
	return out, sources
}

// splitGates converts the packed tensors of an ONNX recurrent operator to the layer's separate tensors, with the gates
// in lockstep's order.
func splitGates(c exporter.Cell, joined []onnx.Tensor) []onnx.Tensor {
	parts := map[string][]string{"W": {"weight_ih"}, "R": {"weight_hh"}, "B": {"bias_ih", "bias_hh"}}
	var out []onnx.Tensor
	for _, t := range joined {
		names := parts[t.Name]
		each := len(t.F32) / t.Shape[0] / len(names)
		shape := slices.Clone(t.Shape[1:])
		shape[0] /= len(names)
		for i := range t.Shape[0] * len(names) {
			theirs := t.F32[i*each:][:each]
			ours := make([]float32, each)
			n := each / len(c.GateOrder)
			for at, g := range c.GateOrder {
				copy(ours[g*n:][:n], theirs[at*n:][:n])
			}
			out = append(out, onnx.Tensor{Name: names[i%len(names)] + []string{"_l0", "_l0_reverse"}[i/len(names)], Shape: shape, F32: ours})
		}
	}
	return out
}

// candidates guesses which multi-operator layers could start at node i.
func (im *importer) candidates(i int) []candidate {
	n := im.nodes[i]
	in := n.GetInput()
	if len(in) == 0 {
		return nil
	}
	plain := func(kind string, names ...string) []candidate { return []candidate{{nn.Node{Kind: kind}, names}} }
	switch n.GetOpType() {
	case "Mul":
		return slices.Concat(plain("l2_norm", in[0]), plain("dot", in...), plain("gelu_tanh", in[0]), im.rmsNormCandidates(i))
	case "Slice":
		if im.m.Producer == exporter.Producer { // In files from other programs, a Slice is always an ordinary slice.
			return plain("gaussian_sample", in[0])
		}
	case "ReduceMean", "ReduceMax", "Gather":
		// Other programs use these operators on arbitrary axes, so the general converters handle their files.
		if im.m.Producer == exporter.Producer {
			return sequencePoolCandidates(in[0])
		}
	case "Pad":
		return plain("class_token", in[0])
	case "Equal":
		return im.paddedCandidates(i)
	case "Reshape":
		return im.groupNormCandidates(i)
	case "Transpose":
		return append(im.attentionCandidates(i), im.recurrentCandidates(i)...)
	}
	return nil
}

// findAhead returns the first node with one of the given operator types, searching a limited number of nodes from index
// i. It returns nil if there is none.
func (im *importer) findAhead(i int, kinds ...string) *pb.NodeProto {
	for _, n := range im.nodes[i:min(i+lookahead, len(im.nodes))] {
		if slices.Contains(kinds, n.GetOpType()) {
			return n
		}
	}
	return nil
}

// paddings returns the possible padding tokens for a layer that starts at node i. They are -1, for no padding, and the
// constant that a nearby Equal node compares against, if there is one.
func (im *importer) paddings(i int) []int64 {
	out := []int64{-1}
	if n := im.findAhead(i, "Equal"); n != nil && len(n.GetInput()) == 2 {
		if t := im.constant[n.GetInput()[1]]; len(t.I64) == 1 {
			out = append(out, t.I64[0])
		}
	}
	return out
}

func attributeOf(n *pb.NodeProto, name string) *pb.AttributeProto {
	for _, a := range n.GetAttribute() {
		if a.GetName() == name {
			return a
		}
	}
	return nil
}

func sequencePoolCandidates(x string) (out []candidate) {
	for _, kind := range []string{"mean", "max", "first", "last"} {
		out = append(out, candidate{nn.Node{Kind: "sequence_pool", Fields: map[string]any{"kind": kind}}, []string{x}})
	}
	return out
}

func (im *importer) groupNormCandidates(i int) []candidate {
	n := im.findAhead(i, "InstanceNormalization")
	if n == nil || len(n.GetInput()) != 3 {
		return nil
	}
	fields := map[string]any{"groups": int64(len(im.constant[n.GetInput()[1]].F32))}
	if a := attributeOf(n, "epsilon"); a != nil {
		fields["epsilon"] = decimal(a.GetF())
	}
	return []candidate{{nn.Node{Kind: "group_norm", Fields: fields}, im.nodes[i].GetInput()[:1]}}
}

func (im *importer) rmsNormCandidates(i int) []candidate {
	n := im.findAhead(i, "Add")
	if len(n.GetInput()) != 2 || len(im.constant[n.GetInput()[1]].F32) != 1 {
		return nil
	}
	epsilon, x := decimal(im.constant[n.GetInput()[1]].F32[0]), im.nodes[i].GetInput()[:1]
	return []candidate{{nn.Node{Kind: "rms_norm", Fields: map[string]any{"epsilon": epsilon}}, x},
		{nn.Node{Kind: "rms_norm", Fields: map[string]any{"epsilon": epsilon, "zero_centered": true}}, x}}
}

// attentionCandidates guesses attention layers that could start at node i. It takes the number of heads from the
// Reshape that splits query, key and value. It guesses a masked layer only if the file contains a mask, because
// building a mask is quadratic in the sequence length.
func (im *importer) attentionCandidates(i int) []candidate {
	if i+1 >= len(im.nodes) || im.nodes[i+1].GetOpType() != "MatMul" {
		return nil
	}
	shape := im.findAhead(i, "Reshape")
	if shape == nil || len(shape.GetInput()) != 2 {
		return nil
	}
	dims := im.constant[shape.GetInput()[1]].I64
	if len(dims) != 5 || dims[3] < 1 || dims[1] < 1 || dims[1] > 1<<15 {
		return nil
	}
	masked := slices.ContainsFunc(im.nodes[i:min(i+lookahead, len(im.nodes))], func(n *pb.NodeProto) bool {
		return slices.ContainsFunc(n.GetInput(), func(name string) bool { return len(im.constant[name].U8) == int(dims[1]*dims[1]) })
	})
	var out []candidate
	for _, causal := range []bool{false, true} {
		for _, padding := range im.paddings(i) {
			fields := map[string]any{"heads": dims[3]}
			if causal {
				fields["causal"] = true
			}
			if padding >= 0 {
				fields["padding"] = padding
			}
			if masked || !causal && padding < 0 {
				out = append(out, candidate{nn.Node{Kind: "attention", Fields: fields}, im.nodes[i+1].GetInput()[:1]})
			}
		}
	}
	return out
}

func (im *importer) recurrentCandidates(i int) []candidate {
	n := im.findAhead(i, "RNN", "LSTM", "GRU")
	if n == nil {
		return nil
	}
	var out []candidate
	for kind, c := range exporter.Cells() {
		if c.Op != n.GetOpType() {
			continue
		}
		for _, output := range []string{"all", "last"} {
			for _, padding := range im.paddings(i) {
				fields := map[string]any{"units": attributeOf(n, "hidden_size").GetI()}
				if output == "last" {
					fields["output"] = output
				}
				if string(attributeOf(n, "direction").GetS()) == "bidirectional" {
					fields["bidirectional"] = true
				}
				if padding >= 0 {
					fields["padding"] = padding
				}
				out = append(out, candidate{nn.Node{Kind: kind, Fields: fields}, im.nodes[i].GetInput()[:1]})
			}
		}
	}
	return out
}
