package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Output says how an output of a job uses a target column.
type Output struct {
	// Target is the column; it may be empty if there is only one.
	Target string
	// Mask names a column with the weight of the target in each row, usually 0 or 1; or is empty.
	Mask string
	// Unscaled leaves the numbers of the target as they are, as probabilities must be.
	Unscaled bool
}

// WithOutputs returns s for a job with these outputs, or with none if it has a single loss. It
// reports what does not fit as Errors.
func (s Spec) WithOutputs(outputs []Output) (Spec, error) {
	var errs Errors
	bad := func(path, format string, args ...any) {
		errs = append(errs, &Error{Path: path, Msg: fmt.Sprintf(format, args...)})
	}
	if table, ok := s.Options.(*CSV); ok {
		o := *table
		o.setOutputs(outputs, bad)
		s.Options = &o
	} else if i := slices.IndexFunc(outputs, func(o Output) bool { return o.Mask != "" }); i >= 0 {
		bad(fmt.Sprintf("outputs[%d].mask", i), "needs format csv, but the data has format %s; remove it", s.Format)
	}
	if len(errs) > 0 {
		return s, errs
	}
	return s, nil
}

func (o *CSV) setOutputs(outputs []Output, bad reporter) {
	targets := o.targetNames()
	o.Outputs = slices.Clone(outputs)
	complete := len(outputs) > 0
	for i := range o.Outputs {
		out, path := &o.Outputs[i], fmt.Sprintf("outputs[%d]", i)
		if out.Target == "" && len(targets) == 1 {
			out.Target = o.Target
		}
		if !o.isTarget(out.Target) {
			bad(path+".target", "is %q; expected one of data.target: %s%s", out.Target, wording.ClipList(targets), suggest.DidYouMean(out.Target, targets))
			complete = false
		} else if first := o.output(out.Target); first != *out {
			bad(path, "another output has the target %q with another mask or scaling; give both the same mask, and set data.normalise_target", out.Target)
		}
	}
	for _, name := range o.Targets {
		if len(outputs) == 0 && o.kind(name) != colNumber {
			bad("data.target", "%q is a %s, but several targets under one loss must be numbers; give each target its own loss in outputs", name, o.kind(name))
		} else if complete && o.output(name).Target == "" {
			bad("data.target", "no output predicts %q; add one to outputs, or remove the target", name)
		}
	}
}

// output returns the first output of a target, or the zero Output.
func (o *CSV) output(target string) Output {
	if i := slices.IndexFunc(o.Outputs, func(out Output) bool { return out.Target == target }); i >= 0 {
		return o.Outputs[i]
	}
	return Output{}
}

func (o *CSV) targetNames() []string {
	if len(o.Targets) > 0 || o.Target == "" {
		return slices.Clone(o.Targets)
	}
	return []string{o.Target}
}

func (o *CSV) isTarget(name string) bool {
	return name != "" && name == o.Target || slices.Contains(o.Targets, name)
}

func (o *CSV) isMask(name string) bool { return slices.Contains(o.masks(), name) }

// masks returns the columns that mask targets.
func (o *CSV) masks() (names []string) {
	for _, out := range o.Outputs {
		if out.Mask != "" {
			names = append(names, out.Mask)
		}
	}
	return names
}

// isNumeric reports whether the fields of a column are parsed as numbers.
func (o *CSV) isNumeric(name string) bool {
	kind := o.kind(name)
	return name != "" && (kind == colNumber || kind == colIgnore && o.isMask(name))
}

// ClassTarget returns the target by which splits are stratified: the first with classes, if any has.
func (o *CSV) classTarget() string {
	for _, name := range o.Targets {
		if o.kind(name) == colCategory {
			return name
		}
	}
	return o.Target
}

// inputColumns returns the columns of the named inputs, in the order of a record.
func (o *CSV) inputColumns() (names []string) {
	for _, input := range sortedKeys(o.Inputs) {
		names = append(names, o.Inputs[input]...)
	}
	return names
}

// inputOfColumn returns the named input that has a column, or "".
func (o *CSV) inputOfColumn(name string) string {
	if o.inputOf != nil {
		return o.inputOf[name]
	}
	for input, columns := range o.Inputs {
		if slices.Contains(columns, name) {
			return input
		}
	}
	return ""
}

// indexInputs makes inputOfColumn take constant time, for as long as Inputs stay as they are.
func (o *CSV) indexInputs() {
	o.inputOf = map[string]string{}
	for input, columns := range o.Inputs {
		for _, name := range columns {
			o.inputOf[name] = input
		}
	}
}

func (o *CSV) checkTargets(bad reporter) {
	targets := o.targetNames()
	if len(targets) == 0 {
		o.checkUntargeted(bad)
	}
	for i, name := range targets {
		if k := o.kind(name); k != colNumber && k != colCategory && k != colList {
			bad("columns."+name, "a target cannot be of type %s; expected number, category or list", k)
		}
		if slices.Index(targets, name) < i {
			bad("target", "lists %q twice; remove one", name)
		}
	}
}

func (o *CSV) checkInputs(bad reporter) {
	owner := map[string]string{}
	for _, input := range sortedKeys(o.Inputs) {
		path := "inputs." + input
		var columns []shard.Column
		for _, name := range o.Inputs[input] {
			switch {
			case owner[name] != "":
				bad(path, "column %q is already in input %s; list it once: any number of layers can read an input", name, owner[name])
			case o.isTarget(name) || name == o.Weight && name != "":
				bad(path, "column %q is a target or the weight, so it cannot be an input; remove it", name)
			case o.kind(name) == colIgnore:
				bad(path, "column %q is ignored; give it a type in columns", name)
			default:
				columns = append(columns, shard.Column{Type: o.kind(name)})
			}
			owner[name] = input
		}
		if input == "" || len(o.Inputs[input]) == 0 {
			bad(path, "an input needs a name and at least one column")
		} else if mix := mixedTypes(columns); mix != "" && !o.IsText(input) { // features refuses a pair without a tokenizer
			bad(path, "has %s; expected one text, one image, only ids, or numbers, categories, dates and lists: make several inputs of them", mix)
		}
	}
}

// isDense reports whether a type of column is encoded as features that can stand side by side.
func isDense(kind string) bool {
	return kind == colNumber || kind == colCategory || kind == colDate || kind == colList
}

// isToken reports whether a column is one token beside the texts of the only input.
func (o *CSV) isToken(name string) bool {
	if kind := o.kind(name); len(o.Inputs) > 0 || o.isTarget(name) || name == o.Weight || kind != colNumber && kind != colCategory && kind != colID {
		return false
	}
	for _, kind := range o.Columns {
		if kind == colText {
			return true
		}
	}
	return false
}

// mixedTypes describes columns that cannot form one input. It returns "" if they can.
func mixedTypes(columns []shard.Column) string {
	n, dense := map[string]int{}, 0
	for _, c := range columns {
		if n[c.Type]++; isDense(c.Type) {
			dense++
		}
	}
	if dense == len(columns) || n[colID] == len(columns) || len(columns) == 1 {
		return ""
	}
	var counts []string
	for _, kind := range sortedKeys(n) {
		counts = append(counts, wording.Plural(n[kind], kind+" column"))
	}
	return strings.Join(counts, ", ")
}

// checkUnnamed refuses columns that cannot form the only input, and suggests named ones.
func checkUnnamed(columns []shard.Column) error {
	inputs, tokens, images := map[string][]string{}, 0, 0
	for _, c := range columns {
		name := "features"
		switch c.Type {
		case colText, colImage:
			name = c.Name
		case colID:
			name = "ids"
		}
		if inputs[name] = append(inputs[name], wording.YAML(c.Name)); c.Token || c.Type == colText {
			tokens++
		} else if c.Type == colImage {
			images++
		}
	}
	if images == 0 && (tokens == len(columns) || mixedTypes(columns) == "") {
		return nil
	}
	var block []string
	for _, name := range sortedKeys(inputs) {
		block = append(block, fmt.Sprintf("%s: [%s]", wording.YAML(name), strings.Join(inputs[name], ", ")))
	}
	return &Error{Path: "data.columns", Msg: fmt.Sprintf("%s cannot be read as one input; set inputs: {%s}, and let layers read them with from",
		cmp.Or(mixedTypes(columns), "an image column"), strings.Join(block, ", "))}
}

// features returns the inputs that fitted columns form. Without Inputs there is one, without a name.
func (o *CSV) features(fit shard.Fit) ([]shard.Feature, error) {
	names := sortedKeys(o.Inputs)
	if len(names) == 0 {
		if err := checkUnnamed(fit.Columns); err != nil {
			return nil, err
		}
		names = []string{""}
	}
	var features []shard.Feature
	for _, name := range names {
		if t := fit.TokenizerOf(name); t != nil {
			features = append(features, pretrainedFeature(t, o.Inputs[name]))
			continue
		}
		if len(o.Inputs[name]) == 2 && o.IsText(name) {
			return nil, &Error{Path: "data.inputs." + name, Msg: "has 2 texts, but only a pretrained model reads a pair; make two inputs of them"}
		}
		columns := slices.DeleteFunc(slices.Clone(fit.Columns), func(c shard.Column) bool { return o.inputOfColumn(c.Name) != name })
		if mix := mixedTypes(columns); mix != "" && name != "" {
			return nil, &Error{Path: "data.inputs." + name, Msg: fmt.Sprintf("has %s; make several inputs of them", mix)}
		}
		f := shard.Feature{Name: name, Shape: []int{rowWidth(columns, o.Text.Length)}}
		for _, c := range columns {
			switch f.Columns = append(f.Columns, c.Name); {
			case c.Token:
			case c.Type == colImage:
				f.Shape = c.Shape
			case c.Type == colID:
				f.Tokens = max(f.Tokens, 1) + len(c.Categories) // 0 is unknown
			case c.Type == colText:
				f.Tokens, f.Variable = len(fit.Vocabulary), name != ""
			}
		}
		features = append(features, f)
	}
	return features, nil
}

// inputsOf returns the stored columns and the description of the inputs of a fit.
func (o *CSV) inputsOf(fit shard.Fit) (planes []shard.Plane, in shard.Input, err error) {
	features, err := o.features(fit)
	for _, f := range features {
		p := shard.Plane{Role: shard.RoleX, Type: shard.F32, Count: product(f.Shape), Name: f.Name, Variable: f.Variable}
		if f.Tokens > 0 {
			p.Role, p.Type = shard.RoleTokens, shard.I32
		} else if len(f.Shape) == 3 {
			p.Type = shard.U8
		}
		if planes = append(planes, p); f.Name == "" {
			return planes, shard.Input{Shape: f.Shape, Tokens: f.Tokens}, nil
		}
	}
	return planes, shard.Input{Features: features}, err
}

// layOut sets the inputs and the stored columns of m from its fit and its targets.
func (o *CSV) layOut(m *shard.Manifest) error {
	planes, in, err := o.inputsOf(m.Fit)
	if err != nil {
		return err
	}
	m.Input.Shape, m.Input.Tokens, m.Input.Features = in.Shape, in.Tokens, in.Features
	m.Planes = append(planes, o.targets(m)...)
	return nil
}

func (o *CSV) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	planes, in, err := o.withDefaults().inputsOf(m.Fit)
	if labelled {
		planes = append(planes, o.targets(m)...)
	}
	if !reflect.DeepEqual(in.Features, m.Input.Features) {
		return nil, errors.Join(err, errors.New("the model was trained on other inputs than data.inputs and data.length make; use the job that it was trained by"))
	}
	return planes, errors.Join(err, sameInput(m, in.Shape, in.Tokens))
}

// targets returns the stored columns of the targets, each named one with its mask, and of the weight.
func (o *CSV) targets(m *shard.Manifest) (planes []shard.Plane) {
	values := func(t shard.Target, n int) shard.Plane {
		if t.Kind == shard.Value {
			return shard.Plane{Role: shard.RoleY, Type: shard.F32, Count: n, Name: t.Name}
		}
		return shard.Plane{Role: shard.RoleClass, Type: shard.I32, Count: 1, Name: t.Name}
	}
	for _, t := range m.Input.Targets {
		planes = append(planes, values(t, product(t.Shape)), shard.Plane{Role: shard.RoleMask, Type: shard.F32, Count: 1, Name: t.Name})
	}
	if planes == nil && o.Target != "" {
		planes = append(planes, values(m.Input.Target, max(len(m.Fit.Target), product(m.Input.Target.Shape))))
	}
	if o.Weight != "" {
		planes = append(planes, shard.Plane{Role: shard.RoleWeight, Type: shard.F32, Count: 1})
	}
	return planes
}

// colWidth returns how many inputs a column makes; text makes length.
func colWidth(c shard.Column, length int) int {
	if c.Type == colText {
		return length
	}
	return c.Width()
}

// rowWidth returns how many inputs columns make.
func rowWidth(columns []shard.Column, length int) int {
	n := 0
	for _, c := range columns {
		n += colWidth(c, length)
	}
	return n
}
