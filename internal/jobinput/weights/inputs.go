package weights

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file implements start.grow, which adds new input features to a model that was trained on a table.
//
// It traces the new features through the network until they reach an embedding or a dense layer. In an embedding they
// start as the unknown token, and in a dense layer they get zero weights, so the network's predictions do not change at
// first. Layers on the way copy the parameters of existing features. If those parameters were zero too, the new
// features would never receive a gradient.

// layout maps the entries of an activation or input in the new network to their positions in the model that the job
// starts from. The entries are the features along the last axis, or the tokens of a vocabulary.
type layout struct {
	places []int // the old index of each entry, or -1 for a new entry
	old    int   // the number of entries in the old model
}

// resize describes how one axis of a tensor is extended. fill selects how the new entries are initialized: it is
// zeroRow, meanRow, or the index of an entry to copy.
type resize struct {
	layout
	axis, fill int
}

// apply extends the axis of t, and reports whether it did. It does nothing unless that axis has the expected old
// length.
func (r resize) apply(t *safetensors.Tensor) bool {
	if r.axis >= len(t.Shape) || t.Shape[r.axis] != r.old {
		return false
	}
	widen(t)
	if len(t.F32) > 0 { // A tensor that was read without its values only needs the new shape.
		t.F32 = gather(t.F32, t.Shape, r.axis, r.places, r.fill)
	}
	t.Shape = slices.Clone(t.Shape)
	t.Shape[r.axis] = len(r.places)
	return true
}

// copied returns a layout in which each new entry maps to one of the old entries, so that it starts with a copy of that
// entry's parameters.
func (l layout) copied() layout {
	l.places = slices.Clone(l.places)
	for i, at := range l.places {
		if at < 0 {
			l.places[i] = i % l.old
		}
	}
	return l
}

// repeated returns the layout that results from expanding each entry of l, such as a feature, to n consecutive entries.
func (l layout) repeated(n int) *layout {
	out := &layout{old: n * l.old}
	for _, at := range l.places {
		for i := range n {
			out.places = append(out.places, max(n*at+i, -1))
		}
	}
	return out
}

// CanGrow reports whether the weights in the start.weights file can be extended to fit the given network. data is the
// manifest to which dataset.Spec.Grow has added new features.
func (o *Origin) CanGrow(plan *nn.Plan, data *shard.Manifest) bool {
	_, _, err := resizesOf(plan, data, o.Data)
	return err == nil && data.Input.Tokens == 0
}

// featureNames returns the names of the features or tokens of one input of a table, as [shard.Manifest.InputNames] does
// for the whole data. It returns nil if the input uses a pretrained tokenizer, or if its tokens have no names.
func featureNames(m *shard.Manifest, input string) (names []string) {
	columns := m.ColumnsOf(input)
	switch {
	case len(columns) == 0 || m.Input.Tokens > 0 || m.Fit.TokenizerOf(input) != nil:
		return nil
	case columns[0].Type == "text":
		return m.Fit.Vocabulary
	case columns[0].Type == "id":
		names = append(names, "") // Index 0 is reserved for unknown IDs.
	}

	alone := shard.Manifest{Fit: shard.Fit{Columns: columns}}
	return append(names, alone.InputNames()...)
}

// resizesOf traces the features that are in the new data (now) but not in the old data (then) through the network. It
// returns how each affected tensor must be resized, keyed by tensor name, and the number of new features and tokens.
//
// New features must end in an embedding, dense or ensemble_head layer. On the way, they may pass only through
// piecewise_linear, ensemble, concat, flatten, identity, relu, dropout and gaussian_noise layers.
func resizesOf(plan *nn.Plan, now, then *shard.Manifest) (resizes map[string]resize, added int, err error) {
	values, nodes := plan.Graph()
	layouts := make([]*layout, len(values)) // nil for a value that gets no new features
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
	return fmt.Errorf("cannot add input features to the trained model, because its layer %s (%s) cannot be resized; "+
		"remove start.grow, or train a new model", n.Name, n.Kind)
}

// joined returns the layout of a concatenation of vectors, which records where each of its entries was in the old
// model. The first argument lists the concatenated vectors, as indexes into the other two slices.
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
