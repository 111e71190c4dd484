package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// markFinite tells format arrays which inputs cannot be additive masks: those whose -inf would reach a layer that makes NaN of it.
func markFinite(s *Spec) {
	arrays, ok := s.Data.Options.(*dataset.Arrays)
	if !ok {
		return
	}
	model, _ := nn.Expand(s.Net.Model) // the plan reports mistakes
	named, last := map[string][]string{}, []string{"input"}
	for _, n := range model {
		var inputs []string // that reach the layer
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
		switch last = nil; n.Kind {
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
