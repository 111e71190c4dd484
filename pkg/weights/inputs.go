package weights

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file follows the new features of a table through a network, for start.grow. They end at an embedding, where
// they start as the unknown token, or at a dense layer, where they get zero weights. So the network predicts as
// before. Layers in between copy the parameters of other features, because zeros there too would get no gradient.

// layout relates the last axis of a value, or its tokens, to that in the start model.
type layout struct {
	places []int // of each entry in the old axis, or -1
	old    int   // the length of that axis
}

// resize says how one axis of a tensor grows. fill is as for gather.
type resize struct {
	layout
	axis, fill int
}

// apply resizes a tensor, if it has the old length.
func (r resize) apply(t *safetensors.Tensor) bool {
	if r.axis >= len(t.Shape) || t.Shape[r.axis] != r.old {
		return false
	}
	widen(t)
	if len(t.F32) > 0 { // an outline has no elements
		t.F32 = gather(t.F32, t.Shape, r.axis, r.places, r.fill)
	}
	t.Shape = slices.Clone(t.Shape)
	t.Shape[r.axis] = len(r.places)
	return true
}

// copied returns a layout in which each new entry has the place of some old one.
func (l layout) copied() layout {
	l.places = slices.Clone(l.places)
	for i, at := range l.places {
		if at < 0 {
			l.places[i] = i % l.old
		}
	}
	return l
}

// repeated returns the layout of a value that has n entries for each one of l.
func (l layout) repeated(n int) *layout {
	out := &layout{old: n * l.old}
	for _, at := range l.places {
		for i := range n {
			out.places = append(out.places, max(n*at+i, -1))
		}
	}
	return out
}

// CanGrow reports whether the file's weights can be extended to a network for data that dataset.Spec.Grow has fitted.
func (o *Origin) CanGrow(plan *nn.Plan, data *shard.Manifest) bool {
	_, _, err := resizesOf(plan, data, o.Data)
	return err == nil && data.Input.Tokens == 0
}

// featureNames is [shard.Manifest.InputNames] for one input of a table. It returns nil for a pretrained tokenizer, and for tokens without a name.
func featureNames(m *shard.Manifest, input string) (names []string) {
	columns := m.ColumnsOf(input)
	switch {
	case len(columns) == 0 || m.Input.Tokens > 0 || m.Fit.TokenizerOf(input) != nil:
		return nil
	case columns[0].Type == "text":
		return m.Fit.Vocabulary
	case columns[0].Type == "id":
		names = append(names, "") // unknown ids
	}

	alone := shard.Manifest{Fit: shard.Fit{Columns: columns}}
	return append(names, alone.InputNames()...)
}

// resizesOf returns the resizes of a network's tensors by their names, and the number of new features and tokens.
func resizesOf(plan *nn.Plan, now, then *shard.Manifest) (resizes map[string]resize, added int, err error) {
	values, nodes := plan.Graph()
	layouts := make([]*layout, len(values)) // nil for a value that stays
	for i, f := range plan.Input().AllFeatures() {
		if names, old := featureNames(now, f.Name), featureNames(then, f.Name); len(old) > 0 && len(names) > len(old) {
			layouts[i] = &layout{places(old, names), len(old)}
			added += len(names) - len(old)
		}
	}

	resizes = map[string]resize{}
	for _, n := range nodes {
		if !slices.ContainsFunc(n.In, func(v int) bool { return layouts[v] != nil }) {
			continue
		}

		in := layouts[n.In[0]]
		switch {
		case n.Kind == "embedding":
			resizes[n.ParamNames[0]] = resize{*in, 0, max(slices.Index(featureNames(now, plan.Input().AllFeatures()[n.In[0]].Name), unknownToken), 0)}
		case n.Kind == "dense":
			resizes[n.ParamNames[0]] = resize{*in, 1, zeroRow}
		case n.Kind == "ensemble_head":
			resizes[n.ParamNames[0]] = resize{*in, 2, zeroRow}
		case slices.Contains([]string{"identity", "relu", "dropout", "gaussian_noise"}, n.Kind) && values[n.Out].Tokens == 0:
			layouts[n.Out] = in
		case slices.ContainsFunc(n.In, func(v int) bool { return len(values[v].Shape) != 1 || values[v].Tokens > 0 }):
			return nil, 0, cannotGrow(n)
		case n.Kind == "flatten":
			layouts[n.Out] = in
		case n.Kind == "concat":
			layouts[n.Out] = joined(n.In, layouts, values)
		case n.Kind == "ensemble":
			resizes[n.ParamNames[0]] = resize{in.copied(), 1, zeroRow}
			layouts[n.Out] = in
		case n.Kind == "piecewise_linear":
			resizes[n.ParamNames[0]] = resize{*in, 0, zeroRow}
			resizes[n.ParamNames[1]] = resize{in.copied(), 0, zeroRow}
			layouts[n.Out] = in.repeated(n.Args.Int("dim"))
		default:
			return nil, 0, cannotGrow(n)
		}
	}
	return resizes, added, nil
}

func cannotGrow(n nn.GraphNode) error {
	return fmt.Errorf("layer %s, a %s, cannot take new features; remove grow, or train a new model", n.Name, n.Kind)
}

// joined returns the layout of vectors side by side.
func joined(parts []int, layouts []*layout, values []nn.Value) *layout {
	out := &layout{}
	for _, v := range parts {
		part := layouts[v]
		if part == nil {
			part = layout{[]int{0}, 1}.repeated(shapes.Size(values[v].Shape))
		}
		for _, at := range part.places {
			if at >= 0 {
				at += out.old
			}
			out.places = append(out.places, at)
		}
		out.old += part.old
	}
	return out
}
