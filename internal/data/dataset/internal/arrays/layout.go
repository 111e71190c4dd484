package arrays

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// loneName is the default name of the input if the data is a single .npy file, whose array has no name.
const loneName = "input"

// fit derives the inputs, the target and the stored columns of m from the headers of the training arrays. It reads no
// records.
func (o *Arrays) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (_ *core.Table, err error) {
	a, err := open(ctx, e, s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	names, err := o.inputNames(a)
	if err != nil {
		return nil, err
	}
	all, err := a.find(names, o.Target)
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		f := shard.Feature{Name: name, Shape: all[i].inputShape(), Tokens: o.Tokens[name]}
		if longest := o.Lengths[name]; longest > 0 {
			f.Shape, f.Tokens, f.Variable = []int{longest}, 1, true
		}
		m.Input.Features = append(m.Input.Features, f)
	}
	switch last := all[len(all)-1]; {
	case o.Classes > 0:
		m.Input.Target = shard.Target{Kind: shard.Class, Classes: o.Classes, Shape: last.shape, Incomplete: o.Ignore != nil}
	case o.Target != "":
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: last.shape}
	}
	m.Planes, err = planes(m, true)
	// Store inputs of unsigned bytes or booleans as bytes, instead of widening them to float32.
	for i := range names {
		if p := &m.Planes[i]; p.Role == shard.RoleX && all[i].Size == 1 && all[i].Kind != 'i' {
			p.Type = shard.U8
		}
	}
	return nil, err
}

// inputNames returns the names of the inputs among the training arrays.
func (o *Arrays) inputNames(a *archive) ([]string, error) {
	names := o.Inputs
	if len(names) == 0 && a.lone != nil {
		names = []string{loneName}
	} else if len(names) == 0 {
		names = slices.DeleteFunc(core.SortedKeys(a.arrays), func(name string) bool { return name == o.Target })
	}
	if len(names) == 0 {
		return nil, a.at.Errorf("the only array is the target %q; add at least one input array", o.Target)
	}
	for i, sizes := range []map[string]int{o.Tokens, o.Lengths} {
		for _, name := range core.SortedKeys(sizes) {
			if !slices.Contains(names, name) {
				return nil, &core.Error{Path: []string{"data.tokens", "data.lengths"}[i], Msg: fmt.Sprintf("%q is not an input; expected one of %s%s", name, wording.ClipList(names), suggest.DidYouMean(name, names))}
			}
		}
	}
	return names, nil
}

// find returns the arrays for the named inputs, followed by the target's array unless target is empty. It returns an
// error if they do not all have the same number of records.
func (a *archive) find(inputs []string, target string) (all []*array, err error) {
	names := slices.Clone(inputs)
	if target != "" {
		names = append(names, target)
	}
	if a.lone != nil && len(names) > 1 {
		return nil, a.at.Errorf("the file holds a single array, but the job needs %s; use a safetensors or .npz file, or a folder of NAME.npy files", wording.ClipList(names))
	}
	for _, name := range names {
		x := a.arrays[name]
		if a.lone != nil {
			x = a.lone
		}
		switch {
		case x == nil:
			known := core.SortedKeys(a.arrays)
			return nil, a.at.Errorf("there is no array %q; the arrays are %s%s", name, wording.ClipList(known), suggest.DidYouMean(name, known))
		case x.err != nil:
			return nil, x.file.Errorf("%v %v", x, x.err)
		case all != nil && x.records != all[0].records:
			return nil, x.file.Errorf("%v has %s, but %v has %d; all arrays in data.inputs and data.target must have the same length along the first axis",
				x, wording.Plural(int(x.records), "record"), all[0], all[0].records)
		}
		all = append(all, x)
	}
	return all, nil
}

// inputShape returns the shape of one record as the network sees it. A scalar has the shape (1).
func (x *array) inputShape() []int {
	if len(x.shape) == 0 {
		return []int{1}
	}
	return x.shape
}

// match returns the arrays for the inputs of m, followed by the target's array if labelled is true. It returns an error
// if their records do not have the shapes that m expects.
func (o *Arrays) match(a *archive, m *shard.Manifest, labelled bool) ([]*array, error) {
	inputs, target := inputsOf(m), ""
	if labelled {
		target = o.Target
	}
	all, err := a.find(inputs, target)
	for i, x := range all {
		got, want := x.shape, m.Input.Target.Shape
		if i < len(inputs) {
			got, want = x.inputShape(), m.Input.Features[i].Shape
		}
		switch {
		case i < len(inputs) && m.Input.Features[i].Variable:
			if x.count != 1 {
				return nil, x.file.Errorf("%v has the shape %s, but data.lengths needs one number for each record", x, x.shapeText())
			}
		// If each record has one class, it does not matter whether the N labels have the shape (N) or (N, 1).
		case i == len(inputs) && o.Classes > 0 && x.count == 1 && shapes.Size(want) == 1:
		case !slices.Equal(got, want):
			return nil, x.file.Errorf("%v has the shape %s, but each training record has the shape %s; reshape it to one such record per entry of the first axis",
				x, x.shapeText(), wording.Shape(want))
		}
	}
	return all, err
}

// planes returns the stored columns of a record: one for each input, followed by the target and its mask. Numeric
// inputs get the type float32, which Arrays.fit then changes for arrays of bytes.
func planes(m *shard.Manifest, labelled bool) (all []shard.Plane, err error) {
	for _, f := range m.Input.Features {
		p := shard.Plane{Name: f.Name, Role: shard.RoleX, Type: shard.F32, Count: shapes.Size(f.Shape), Variable: f.Variable}
		if f.Tokens > 0 {
			p.Role, p.Type = shard.RoleTokens, idType(f.Tokens)
		}
		all = append(all, p)
	}
	t := m.Input.Target
	switch count := shapes.Size(t.Shape); {
	case len(all) == 0:
		return nil, errors.New("the job has data of format arrays, but the model was trained on another format; use the job file that it was trained with")
	case labelled && t.Kind == shard.Value:
		all = append(all, shard.Plane{Role: shard.RoleY, Type: shard.F32, Count: count})
	case labelled && t.Kind == shard.Class:
		all = append(all, shard.Plane{Role: shard.RoleClass, Type: idType(t.Classes), Count: count})
		if t.Incomplete {
			all = append(all, shard.Plane{Role: shard.RoleMask, Type: shard.U8, Count: count})
		}
	}
	return all, nil
}

// idType returns the smallest type for the integers below n.
func idType(n int) shard.Type {
	switch {
	case n <= 1<<8:
		return shard.U8
	case n <= 1<<16:
		return shard.U16
	}
	return shard.I32
}
