package tables

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// isDense reports whether columns of the given type are encoded as numeric features that can be concatenated into one
// vector.
func isDense(kind string) bool {
	return kind == core.ColNumber || kind == core.ColCategory || kind == core.ColDate || kind == core.ColList || kind == core.ColVector
}

// mixedTypes returns "" if the columns can be combined into one model input. Otherwise it returns a summary of their
// types for an error message.
func mixedTypes(columns []shard.Column) string {
	n, dense := map[string]int{}, 0
	for _, c := range columns {
		n[c.Type]++
		if isDense(c.Type) {
			dense++
		}
	}
	if dense == len(columns) || n[core.ColID] == len(columns) || len(columns) == 1 {
		return ""
	}
	var counts []string
	for _, kind := range core.SortedKeys(n) {
		counts = append(counts, wording.Plural(n[kind], kind+" column"))
	}
	return strings.Join(counts, ", ")
}

// checkUnnamed returns an error if the columns cannot be combined into a single model input. The error suggests how to
// divide them into named inputs.
func checkUnnamed(columns []shard.Column) error {
	inputs, tokens, images := map[string][]string{}, 0, 0
	for _, c := range columns {
		name := "features"
		switch c.Type {
		case core.ColText, core.ColImage:
			name = c.Name
		case core.ColID:
			name = "ids"
		}
		inputs[name] = append(inputs[name], c.Name)
		if c.Token || c.Type == core.ColText {
			tokens++
		} else if c.Type == core.ColImage {
			images++
		}
	}
	if images == 0 && (tokens == len(columns) || mixedTypes(columns) == "") {
		return nil
	}
	return &core.Error{Path: "data.columns", Msg: fmt.Sprintf("the table has %s, which a single unnamed input cannot hold. Name the inputs "+
		"with %s, and set each input's name in the `from` field of the layer that reads it",
		cmp.Or(mixedTypes(columns), "an image column"), remedy.Set("data.inputs", inputs))}
}

// tableFeatures groups the fitted columns into model inputs and computes the shape of each. If o.Inputs is empty, there
// is a single input with an empty name.
func tableFeatures(o *CSV, fit shard.Fit) ([]shard.Feature, error) {
	names := core.SortedKeys(o.Inputs)
	if len(names) == 0 {
		if err := checkUnnamed(fit.Columns); err != nil {
			return nil, err
		}
		names = []string{""}
	}
	var features []shard.Feature
	for _, name := range names {
		if t := fit.TokenizerOf(name); t != nil {
			features = append(features, withItems(core.PretrainedFeature(t, o.Inputs[name]), fit)...)
			continue
		}
		if len(o.Inputs[name]) == 2 && o.IsText(name) {
			return nil, &core.Error{Path: "data.inputs." + name, Msg: "this input has 2 text columns, but only a pretrained model can read a text pair; split it into two inputs"}
		}
		columns := slices.DeleteFunc(slices.Clone(fit.Columns), func(c shard.Column) bool { return InputOfColumn(o, c.Name) != name })
		if len(columns) == 0 && name != "" && name == o.OtherColumns {
			return nil, &core.Error{Path: "data.other_columns", Msg: "data.other_columns has no columns to read, because the job already " +
				"lists every column elsewhere; remove data.other_columns"}
		}
		if mix := mixedTypes(columns); mix != "" && name != "" {
			return nil, &core.Error{Path: "data.inputs." + name, Msg: fmt.Sprintf("this input has %s, which cannot be combined; split it into several inputs", mix)}
		}
		f := shard.Feature{Name: name, Shape: []int{RowWidth(columns, o.Text.Length)}}
		for _, c := range columns {
			f.Columns = append(f.Columns, c.Name)
			switch {
			case c.Token:
			case c.Type == core.ColImage:
				f.Shape = c.Shape
			case c.Type == core.ColID:
				f.Tokens = max(f.Tokens, 1) + len(c.Categories) // Token 0 is reserved for unknown ids.
			case c.Type == core.ColText:
				f.Tokens, f.Variable = len(fit.Vocabulary), name != ""
			}
		}
		features = append(features, withItems(f, fit)...)
	}
	return features, nil
}

// inputPlanes describes the inputs of a fitted table in two ways. The first result has the byte column that shards
// store for each input. The second has the shapes that the model sees.
func inputPlanes(o *CSV, fit shard.Fit) (planes []shard.Plane, in shard.Input, err error) {
	features, err := tableFeatures(o, fit)
	for _, f := range features {
		p := shard.Plane{Role: shard.RoleX, Type: shard.F32, Count: shapes.Size(f.Shape), Name: f.Name, Variable: f.Variable}
		if f.Tokens > 0 {
			p.Role, p.Type = shard.RoleTokens, shard.I32
		} else if len(f.Shape) == 3 {
			p.Type = shard.U8
		} else if o.isCompact(f, fit) {
			p.Type, p.Count = shard.U16, len(f.Columns)
		}
		planes = append(planes, p)
		if f.Name == "" {
			return planes, shard.Input{Shape: f.Shape, Tokens: f.Tokens}, nil
		}
	}
	return planes, shard.Input{Features: features}, err
}

// isCompact reports whether an input is stored as one 16-bit category index per column instead of one-hot.
func (o *CSV) isCompact(f shard.Feature, fit shard.Fit) bool {
	return o.Compact && f.Name != "" && !slices.ContainsFunc(fit.Columns, func(c shard.Column) bool {
		return InputOfColumn(o, c.Name) == f.Name && (c.Type != core.ColCategory || c.Width() > math.MaxUint16)
	})
}

// LayOut fills in the input shapes and the storage layout of m. The fitted columns and the targets of m must already be
// set.
func LayOut(o *CSV, m *shard.Manifest) error {
	planes, in, err := inputPlanes(o, m.Fit)
	if err != nil {
		return err
	}
	m.Input.Shape, m.Input.Tokens, m.Input.Features = in.Shape, in.Tokens, in.Features
	m.Planes = append(planes, TargetPlanes(o, m)...)
	return nil
}

func (o *CSV) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	planes, in, err := inputPlanes(WithDefaults(o), m.Fit)
	if labelled {
		planes = append(planes, TargetPlanes(o, m)...)
	}
	if !reflect.DeepEqual(in.Features, m.Input.Features) {
		return nil, errors.Join(err, errors.New("data.inputs and data.length do not match the inputs that the model was trained on; use the job that trained it"))
	}
	return planes, errors.Join(err, core.SameInput(m, in.Shape, in.Tokens))
}

// TargetPlanes returns the planes, or stored byte columns, that hold the targets and the weight in a shard. Each named
// target is followed by a plane for its loss mask, and the weight comes last.
func TargetPlanes(o *CSV, m *shard.Manifest) (planes []shard.Plane) {
	values := func(t shard.Target, n int) shard.Plane {
		if t.Kind == shard.Value {
			return shard.Plane{Role: shard.RoleY, Type: shard.F32, Count: n, Name: t.Name}
		}
		return shard.Plane{Role: shard.RoleClass, Type: shard.I32, Count: 1, Name: t.Name}
	}
	for _, t := range m.Input.Targets {
		planes = append(planes, values(t, shapes.Size(t.Shape)), shard.Plane{Role: shard.RoleMask, Type: shard.F32, Count: 1, Name: t.Name})
	}
	if planes == nil && o.Target != "" {
		planes = append(planes, values(m.Input.Target, max(len(m.Fit.Target), shapes.Size(m.Input.Target.Shape))))
	}
	if o.Weight != "" {
		planes = append(planes, shard.Plane{Role: shard.RoleWeight, Type: shard.F32, Count: 1})
	}
	return planes
}

// ColWidth returns the number of values in a column's encoding. For a text column, that is the given length in tokens.
func ColWidth(c shard.Column, length int) int {
	if c.Type == core.ColText {
		return length
	}
	return c.Width()
}

// RowWidth returns the total number of values in the encodings of the columns. Each text column contributes the given
// length in tokens.
func RowWidth(columns []shard.Column, length int) int {
	n := 0
	for _, c := range columns {
		n += ColWidth(c, length)
	}
	return n
}
