package tables

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// ColumnType returns the type with which the named column is read. It is "ignore" for a column that the job does not
// use, and defaults to "number".
func ColumnType(o *CSV, name string) string {
	if len(o.Inputs) > 0 && InputOfColumn(o, name) == "" && !IsTarget(o, name) && name != o.Weight {
		return core.ColIgnore
	}
	if k := o.Columns[name]; k != "" {
		return k
	}
	if len(o.Inputs) == 0 && o.isMask(name) && !IsTarget(o, name) && name != o.Weight {
		return core.ColIgnore
	}
	if o.isOther(name) {
		return o.otherType()
	}
	return core.ColNumber
}

// Output describes how one output of a model uses a target column.
type Output struct {
	// Target is the name of the target column. It may be empty if the table has only one target.
	Target string
	// Mask, if not empty, is the name of a column that holds the target's loss weight in each row, usually 0 or 1.
	Mask string
	// Unscaled disables normalization of the target, which is necessary if its values are probabilities.
	Unscaled bool
}

// output returns the first output that predicts the given target, or the zero Output if there is none.
func (o *CSV) output(target string) Output {
	if i := slices.IndexFunc(o.Outputs, func(out Output) bool { return out.Target == target }); i >= 0 {
		return o.Outputs[i]
	}
	return Output{}
}

// TargetNames returns the target columns.
func TargetNames(o *CSV) []string {
	if len(o.Targets) > 0 || o.Target == "" {
		return slices.Clone(o.Targets)
	}
	return []string{o.Target}
}

// IsTarget reports whether a column is a target.
func IsTarget(o *CSV, name string) bool {
	return name != "" && name == o.Target || slices.Contains(o.Targets, name)
}

// scoresAnomalies reports whether the model reconstructs its own input, as an autoencoder does. Such a model computes anomaly
// scores, so finding unusual values is its purpose.
func (o *CSV) scoresAnomalies() bool { return o.Target == "" && len(o.Inputs) == 0 }

func (o *CSV) isMask(name string) bool { return slices.Contains(o.masks(), name) }

// masks returns the names of the columns that hold loss masks for the targets.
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
	kind := ColumnType(o, name)
	return name != "" && (kind == core.ColNumber || kind == core.ColIgnore && o.isMask(name))
}

// ClassTarget returns the target column by which splits are stratified. This is the first target of type category, or
// the first target if none has that type.
func ClassTarget(o *CSV) string {
	for _, name := range o.Targets {
		if ColumnType(o, name) == core.ColCategory {
			return name
		}
	}
	return o.Target
}

// inputColumns returns the columns that the named inputs list, in the order in which they are stored in a record.
func inputColumns(o *CSV) (names []string) {
	for _, input := range core.SortedKeys(o.Inputs) {
		names = append(names, o.Inputs[input]...)
	}
	return names
}

// InputOfColumn returns the name of the input that the given column belongs to, or "" if it belongs to no named input.
func InputOfColumn(o *CSV, name string) string {
	input := o.listedInput(name)
	if input != "" || o.OtherColumns == "" {
		return input
	}
	if kind := o.Columns[name]; kind != "" && kind != o.otherType() || name == "" || IsTarget(o, name) || name == o.Weight || o.isMask(name) {
		return ""
	}
	if _, known := slices.BinarySearch(o.others, name); o.others != nil && !known {
		return ""
	}
	return o.OtherColumns
}

// isOther reports whether a column belongs to the catch-all input o.OtherColumns without being listed in o.Inputs.
func (o *CSV) isOther(name string) bool {
	return o.OtherColumns != "" && o.listedInput(name) == "" && InputOfColumn(o, name) != ""
}

func (o *CSV) otherType() string { return cmp.Or(o.OtherType, core.ColNumber) }

// WithOthers returns a copy of o whose catch-all input, OtherColumns, receives only the columns that were fitted in
// training. Any additional columns in a file are then ignored.
func WithOthers(o CSV, fit shard.Fit) *CSV {
	o.others = nil
	for _, c := range fit.Columns {
		o.others = append(o.others, c.Name)
	}
	slices.Sort(o.others)
	return &o
}

func (o *CSV) listedInput(name string) string {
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

// indexInputs builds an index that makes InputOfColumn take constant time. The index becomes stale if o.Inputs changes.
func (o *CSV) indexInputs() {
	o.inputOf = map[string]string{}
	for input, columns := range o.Inputs {
		for _, name := range columns {
			o.inputOf[name] = input
		}
	}
}

// hasTokens reports whether the model has a single unnamed input that includes text columns. In that case each of the
// other columns is encoded as one token.
func (o *CSV) hasTokens() bool {
	return len(o.Inputs) == 0 && slices.Contains(slices.Collect(maps.Values(o.Columns)), core.ColText)
}

// mayBeToken reports whether a column can be encoded as a single token when it shares the model's only input with text
// columns.
func (o *CSV) mayBeToken(name string) bool {
	kind := ColumnType(o, name)
	return !IsTarget(o, name) && name != o.Weight && (kind == core.ColNumber || kind == core.ColCategory || kind == core.ColID)
}

// NamedColumns returns every column that the job mentions by name. The columns are not fitted, so their decimal
// separator is marked as unknown.
func NamedColumns(o *CSV) []shard.Column {
	names := slices.Concat(core.SortedKeys(o.Columns), TargetNames(o), inputColumns(o), o.masks(), o.Coerce)
	if o.Weight != "" {
		names = append(names, o.Weight)
	}
	columns := make([]shard.Column, len(names))
	for i, name := range names {
		columns[i] = shard.Column{Name: name, Decimal: cell.NoDecimals}
	}
	return columns
}

// describeUnknown returns a phrase for warnings that describes how the model treats a category that is not in the training
// set.
func (o *CSV) describeUnknown() string {
	if o.scoresAnomalies() {
		return "it counts as unusual"
	}
	return "the model ignores it"
}
