package dataset

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// columnType returns the type of a column.
func columnType(o *CSV, name string) string {
	if len(o.Inputs) > 0 && inputOfColumn(o, name) == "" && !isTarget(o, name) && name != o.Weight {
		return colIgnore
	}
	if k := o.Columns[name]; k != "" {
		return k
	}
	if len(o.Inputs) == 0 && o.isMask(name) && !isTarget(o, name) && name != o.Weight {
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

func targetNames(o *CSV) []string {
	if len(o.Targets) > 0 || o.Target == "" {
		return slices.Clone(o.Targets)
	}
	return []string{o.Target}
}

func isTarget(o *CSV, name string) bool {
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
	kind := columnType(o, name)
	return name != "" && (kind == colNumber || kind == colIgnore && o.isMask(name))
}

// ClassTarget returns the target by which splits are stratified: the first with classes, if any has.
func classTarget(o *CSV) string {
	for _, name := range o.Targets {
		if columnType(o, name) == colCategory {
			return name
		}
	}
	return o.Target
}

// inputColumns returns the columns of the named inputs, in the order of a record.
func inputColumns(o *CSV) (names []string) {
	for _, input := range sortedKeys(o.Inputs) {
		names = append(names, o.Inputs[input]...)
	}
	return names
}

// inputOfColumn returns the named input that has a column, or "".
func inputOfColumn(o *CSV, name string) string {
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
	if kind := columnType(o, name); len(o.Inputs) > 0 || isTarget(o, name) || name == o.Weight || kind != colNumber && kind != colCategory && kind != colID {
		return false
	}
	for _, kind := range o.Columns {
		if kind == colText {
			return true
		}
	}
	return false
}

// namedColumns returns the columns that the job names. How their numbers are written is not
// known yet.
func namedColumns(o *CSV) []shard.Column {
	names := slices.Concat(sortedKeys(o.Columns), targetNames(o), inputColumns(o), o.masks(), o.Coerce)
	if o.Weight != "" {
		names = append(names, o.Weight)
	}
	columns := make([]shard.Column, len(names))
	for i, name := range names {
		columns[i] = shard.Column{Name: name, Decimal: textfile.NoDecimals}
	}
	return columns
}
