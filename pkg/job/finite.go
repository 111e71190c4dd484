package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// markFinite records which inputs of the data format "arrays" must not contain -inf.
//
// An input may legitimately contain -inf if it is an additive attention mask. But layers such as dense or batch_norm
// turn -inf into NaN. markFinite therefore follows each input through the layers that preserve -inf, and marks the
// input if it reaches a layer that would produce NaN.
func markFinite(s *Spec) {
	arrays, ok := s.Data.Options.(*dataset.Arrays)
	if !ok {
		return
	}
	model, _ := schema.Expand(s.Net.Model) // Ignore the error: it is reported later, when the network is planned.
	named, last := map[string][]string{}, []string{"input"}
	for _, n := range model {
		var inputs []string // the model inputs whose -inf values would reach this layer
		if len(n.From) == 0 {
			inputs = last
		}
		for _, from := range n.From {
			reached, isLayer := named[from]
			if !isLayer {
				reached = []string{from}
			}
			inputs = union(inputs, reached)
		}
		last = nil
		switch n.Kind {
		case "dense", "conv1d", "conv2d", "conv_transpose2d", "attention", "rnn", "lstm", "gru", "batch_norm", "layer_norm", "rms_norm", "group_norm", "l2_norm":
			arrays.Finite = union(arrays.Finite, inputs)
		case "flatten", "reshape", "transpose", "permute", "expand", "pad", "concat", "identity", "add", "subtract", "multiply", "scale", "positions",
			"leaky_relu", "dropout", "spatial_dropout", "gaussian_noise", "upsample", "avg_pool", "global_avg_pool":
			last = inputs
		case "divide":
			if len(n.From) < 2 {
				last = inputs
			}
		}
		named[n.Name] = last
	}
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
