package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// markFirstOnly marks the dense layers that need to compute only the first position of each sequence, because nothing
// reads the other positions. Skipping them does not change the result, except in mixed precision, where the rows of a
// lane are quantized together.
func (p compiler) markFirstOnly() {
	if !p.Recipe.Supervised || p.Spec.Mixed && !p.Spec.SkipUnreadPositions {
		return
	}

	// whole marks the sequences of which something reads more than the first position. Values that share memory use the
	// entry of their owner, Value.Root.
	whole := make([]bool, len(p.Values))
	for _, h := range p.Heads {
		whole[p.Values[h.Value].Root] = true
		whole[p.Values[h.Logits].Root] = true
	}

	for i := len(p.Nodes) - 1; i >= 0; i-- {
		n := &p.Nodes[i]
		if n.Alias {
			continue
		}

		first := !whole[p.Values[n.OutValue].Root]
		n.FirstOnly = first && n.Kind == "dense" && !n.custom && p.plainSequence(n.In[0])
		for input, v := range n.In {
			if !p.plainSequence(v) || !layer.ReadsOnlyFirst(n.Layer, input, first) {
				whole[p.Values[v].Root] = true
			}
		}
	}
}

// plainSequence reports whether value v has the shape (positions, features), and was computed in that shape instead of
// being reshaped or transposed to it.
func (p compiler) plainSequence(v int) bool {
	value := &p.Values[v]
	root := &p.Values[value.Root]
	return len(value.Shape) == 2 && slices.Equal(value.Shape, root.Shape) && !value.Transposed && !root.Transposed
}
