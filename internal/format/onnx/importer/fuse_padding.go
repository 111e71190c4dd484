package importer

import "github.com/lockstep-ml/lockstep/pkg/nn"

// paddedCandidates guesses whether node i starts a pooling or convolution layer whose input is padded, and returns the
// possible layers. The exported form of such a layer begins by counting the non-padding tokens, so its first node does
// not read the layer's input. To find that input, the search continues through the following nodes, until one reads an
// earlier layer's output.
func (im *importer) paddedCandidates(i int) []candidate {
	var in []string
	for _, n := range im.nodes[i:min(i+lookahead, len(im.nodes))] {
		for _, name := range n.GetInput() {
			if _, ok := im.variables[name]; ok && in == nil && name != im.input {
				in = []string{name}
			}
		}
	}
	if in == nil || im.net.Input.Padding == nil {
		return nil
	}
	out := append(sequencePoolCandidates(in[0]), candidate{nn.Node{Kind: "global_avg_pool"}, in}, candidate{nn.Node{Kind: "global_max_pool"}, in})
	conv := im.findAhead(i, "Conv")
	if len(conv.GetInput()) < 2 || len(im.constant[conv.GetInput()[1]].Shape) != 3 {
		return out
	}
	fields := map[string]any{"filters": int64(im.constant[conv.GetInput()[1]].Shape[0]), "bias": len(conv.GetInput()) > 2, "groups": attributeOf(conv, "group").GetI()}
	for field, name := range map[string]string{"kernel": "kernel_shape", "stride": "strides", "padding": "pads", "dilation": "dilations"} {
		if v := attributeOf(conv, name).GetInts(); len(v) > 0 {
			fields[field] = v[0]
		}
	}
	// The exporter pads the two ends differently only for a causal convolution.
	if pads := attributeOf(conv, "pads").GetInts(); len(pads) == 2 && pads[0] != pads[1] {
		delete(fields, "padding")
		fields["causal"] = true
	}
	return append(out, candidate{nn.Node{Kind: "conv1d", Fields: fields}, in})
}
