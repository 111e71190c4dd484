package tables

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// SetOutputs stores a job's outputs in the table options o. It reports an error to the given Reporter for each output
// that does not match the table's target columns, and for each target that the outputs cannot predict.
func SetOutputs(o *CSV, outputs []Output, bad core.Reporter) {
	targets := TargetNames(o)
	o.Outputs = slices.Clone(outputs)
	complete := len(outputs) > 0
	for i := range o.Outputs {
		out, path := &o.Outputs[i], fmt.Sprintf("outputs[%d]", i)
		if out.Target == "" && len(targets) == 1 {
			out.Target = o.Target
		}
		if !IsTarget(o, out.Target) {
			bad(path+".target", "%q is not listed in data.target; expected one of %s%s", out.Target, wording.ClipList(targets), suggest.DidYouMean(out.Target, targets))
			complete = false
		} else if first := o.output(out.Target); first != *out {
			bad(path, "another output has the target %q with a different mask or scaling; give both the same mask, and set data.normalise_target", out.Target)
		}
	}
	for _, name := range o.Targets {
		if len(outputs) == 0 && ColumnType(o, name) != core.ColNumber {
			bad("data.target", "%q is a %s, but several targets under one loss must be numbers; give each target its own loss in outputs", name, ColumnType(o, name))
		} else if complete && o.output(name).Target == "" {
			bad("data.target", "no output predicts %q; add one to outputs, or remove the target", name)
		}
	}
}

func (o *CSV) checkTargets(bad core.Reporter) {
	targets := TargetNames(o)
	if len(targets) == 0 {
		o.checkUntargeted(bad)
	}
	for i, name := range targets {
		if k := ColumnType(o, name); k != core.ColNumber && k != core.ColCategory && k != core.ColList {
			bad("columns."+name, "a target cannot be of type %s; expected number, category or list", k)
		}
		if slices.Index(targets, name) < i {
			bad("target", "column %q is listed twice; remove one", name)
		}
	}
}

// howToLeaveOut returns advice for an error message. It tells the user how to ignore a column that is listed in the
// given named input.
func (o *CSV) howToLeaveOut(input, column string) string {
	edit := "remove it here"
	if len(o.Inputs[input]) == 1 {
		edit = "remove this input with its layers and groups"
	}
	// Remove the backticks around the flag, because it is placed inside a command that already has them.
	flag := strings.Trim(remedy.Column(column, core.ColIgnore), "`")
	return fmt.Sprintf("%s. If init wrote this job, repeat that command: `lockstep init … --force %s`", edit, flag)
}

func (o *CSV) checkInputs(bad core.Reporter) {
	owner := map[string]string{}
	for _, input := range core.SortedKeys(o.Inputs) {
		path := "inputs." + input
		var columns []shard.Column
		for _, name := range o.Inputs[input] {
			switch {
			case owner[name] != "":
				bad(path, "column %q is already in input %s; list it only once, since several layers can read the same input", name, owner[name])
			case IsTarget(o, name) || name == o.Weight && name != "":
				bad(path, "column %q is a target or the weight, so it cannot be an input; remove it", name)
			case ColumnType(o, name) == core.ColIgnore:
				bad(path, "column %q is ignored; give it a type in data.columns, or %s", name, o.howToLeaveOut(input, name))
			default:
				columns = append(columns, shard.Column{Type: ColumnType(o, name)})
			}
			owner[name] = input
		}
		if input != "" && input == o.OtherColumns {
			columns = append(columns, shard.Column{Type: o.otherType()})
		}
		if input == "" || len(o.Inputs[input]) == 0 && input != o.OtherColumns {
			bad(path, "an input needs a name and at least one column")
		} else if mix := mixedTypes(columns); mix != "" && (!o.IsText(input) || input == o.OtherColumns) {
			// IsText lets a pair of text columns pass this check. tableFeatures rejects the pair later unless it has a
			// pretrained tokenizer.
			bad(path, "this input has %s, which cannot be combined; split it into several inputs. An input can hold one text, one image, only ids, or any mix of numbers, categories, dates, lists and vectors", mix)
		}
	}
}

// checkUntargeted validates the options of a table that has no target. In that case the same model reads every input,
// so all inputs must be encoded in the same way.
func (o *CSV) checkUntargeted(bad core.Reporter) {
	if o.OtherColumns != "" {
		bad("other_columns", "other_columns requires a target; set data.target, or list the columns in data.inputs")
	}
	if o.Positive != "" {
		bad("positive", "a positive class is set, but the job has no target; remove data.positive")
	}
	for _, name := range inputColumns(o) {
		switch kind := ColumnType(o, name); {
		case kind == core.ColCategory || kind == core.ColID || kind == core.ColDate || kind == core.ColList:
			bad("columns."+name, "the column has the type %s, but in a job without a target all inputs share one model and must be text or numbers; set its type to text, or set data.target", kind)
		case (kind == core.ColNumber || kind == core.ColVector) && o.Normalise != "none":
			bad("inputs", "column %q is a number, but in a job without a target all inputs share one model, so they cannot be normalized separately; set its type to text, or use %s",
				name, remedy.Set("data.normalise", "none"))
		}
	}
}

func (o *CSV) checkTokenizers(bad core.Reporter) {
	for i, t := range o.Tokenizers {
		if !o.IsText(t.Input) {
			bad(fmt.Sprintf("tokenizers[%d].input", i), "%q must be an input in data.inputs that has one or two text columns", t.Input)
		}
	}
}

func (o *CSV) checkCoerced(bad core.Reporter) {
	for _, name := range o.Coerce {
		if kind := ColumnType(o, name); kind != core.ColNumber && kind != core.ColDate && kind != core.ColIgnore {
			bad("coerce", "column %q is of type %s; only number and date columns can be coerced", name, kind)
		}
	}
}

func (o *CSV) checkZones(bad core.Reporter) {
	for _, name := range core.SortedKeys(o.Zones) {
		if o.Columns[name] == "" {
			bad("zones."+name, "this column is not listed in data.columns; give it the type date there, or remove it from data.zones")
		}
	}
}

// checkSplit validates the columns by which the test and validation sets are stratified, grouped or ordered. It also
// marks a group, time or split column as ignored, unless the job gives that column a type, lists it in a named input, or uses
// it as the weight.
func (o *CSV) checkSplit(a nn.Args, bad core.Reporter) {
	for _, set := range []string{"test", "validation"} {
		if kind := ColumnType(o, ClassTarget(o)); a.Mapping(set).Bool("stratify") && (o.Target == "" || kind != core.ColCategory && kind != core.ColNumber) {
			bad(set+".stratify", "stratify requires a target of type category or number; remove stratify")
		}
	}
	if !slices.IsSorted(o.AppendedAt) {
		bad("appended_at", "the row counts %v must be in ascending order", o.AppendedAt)
	}
	for _, key := range []string{"group", "time", "column"} {
		switch name := cmp.Or(a.Mapping("test").Text(key), a.Mapping("validation").Text(key)); {
		case name == "":
		case IsTarget(o, name):
			bad("target", "the target %q is also the %s column of the split, so none of its test values would occur in training; choose a different %[2]s column", name, key)
		case o.Columns[name] == "" && o.listedInput(name) == "" && name != o.Weight:
			columns := map[string]string{name: core.ColIgnore}
			maps.Copy(columns, o.Columns)
			o.Columns = columns
		}
	}
}
