package dataset

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// kind returns the type of a column.
func (o *CSV) kind(name string) string {
	if len(o.Inputs) > 0 && o.inputOfColumn(name) == "" && !o.isTarget(name) && name != o.Weight {
		return colIgnore
	}
	if k := o.Columns[name]; k != "" {
		return k
	}
	if len(o.Inputs) == 0 && o.isMask(name) && !o.isTarget(name) && name != o.Weight {
		return colIgnore
	}
	return colNumber
}

// Output says how an output of a job uses a target column.
type Output struct {
	// Target is the column; it may be empty if there is only one.
	Target string
	// Mask names a column with the weight of the target in each row, usually 0 or 1; or is empty.
	Mask string
	// Unscaled leaves the numbers of the target as they are, as probabilities must be.
	Unscaled bool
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

// named returns the columns that the job names. How their numbers are written is not
// known yet.
func (o *CSV) named() []shard.Column {
	names := slices.Concat(sortedKeys(o.Columns), o.targetNames(), o.inputColumns(), o.masks(), o.Coerce)
	if o.Weight != "" {
		names = append(names, o.Weight)
	}
	columns := make([]shard.Column, len(names))
	for i, name := range names {
		columns[i] = shard.Column{Name: name, Decimal: textfile.NoDecimals}
	}
	return columns
}
