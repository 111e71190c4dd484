package dataset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func setOutputs(o *CSV, outputs []Output, bad reporter) {
	targets := targetNames(o)
	o.Outputs = slices.Clone(outputs)
	complete := len(outputs) > 0
	for i := range o.Outputs {
		out, path := &o.Outputs[i], fmt.Sprintf("outputs[%d]", i)
		if out.Target == "" && len(targets) == 1 {
			out.Target = o.Target
		}
		if !isTarget(o, out.Target) {
			bad(path+".target", "is %q; expected one of data.target: %s%s", out.Target, wording.ClipList(targets), suggest.DidYouMean(out.Target, targets))
			complete = false
		} else if first := o.output(out.Target); first != *out {
			bad(path, "another output has the target %q with another mask or scaling; give both the same mask, and set data.normalise_target", out.Target)
		}
	}
	for _, name := range o.Targets {
		if len(outputs) == 0 && columnType(o, name) != colNumber {
			bad("data.target", "%q is a %s, but several targets under one loss must be numbers; give each target its own loss in outputs", name, columnType(o, name))
		} else if complete && o.output(name).Target == "" {
			bad("data.target", "no output predicts %q; add one to outputs, or remove the target", name)
		}
	}
}

func (o *CSV) checkTargets(bad reporter) {
	targets := targetNames(o)
	if len(targets) == 0 {
		o.checkUntargeted(bad)
	}
	for i, name := range targets {
		if k := columnType(o, name); k != colNumber && k != colCategory && k != colList {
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
			case isTarget(o, name) || name == o.Weight && name != "":
				bad(path, "column %q is a target or the weight, so it cannot be an input; remove it", name)
			case columnType(o, name) == colIgnore:
				bad(path, "column %q is ignored; give it a type in columns", name)
			default:
				columns = append(columns, shard.Column{Type: columnType(o, name)})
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

// checkUntargeted checks a table without a target. One model reads all its inputs, so they must be
// encoded alike.
func (o *CSV) checkUntargeted(bad reporter) {
	if o.Positive != "" {
		bad("positive", "names a class, but there is no target; remove it")
	}
	for _, name := range inputColumns(o) {
		switch kind := columnType(o, name); {
		case kind == colCategory || kind == colID || kind == colDate || kind == colList:
			bad("columns."+name, "is of type %s, but without a target one model reads every input, and they must be text or numbers; set it to text, or name a target", kind)
		case kind == colNumber && o.Normalise != "none":
			bad("inputs", "column %q is a number, but without a target one model reads every input, and all need the same scale; set its type to text, or normalise: none", name)
		}
	}
}

func (o *CSV) checkTokenizers(bad reporter) {
	for i, t := range o.Tokenizers {
		if !o.IsText(t.Input) {
			bad(fmt.Sprintf("tokenizers[%d].input", i), "%q is not one of data.inputs with one or two columns of type text", t.Input)
		}
	}
}

func (o *CSV) checkCoerced(bad reporter) {
	for _, name := range o.Coerce {
		if kind := columnType(o, name); kind != colNumber && kind != colDate && kind != colIgnore {
			bad("coerce", "column %q is of type %s; expected columns of numbers or dates", name, kind)
		}
	}
}

// checkSplit checks the columns that splits go by. A group or time is ignored unless it has a type
// or belongs to a named input.
func (o *CSV) checkSplit(a nn.Args, bad reporter) {
	for _, set := range []string{"test", "validation"} {
		if kind := columnType(o, classTarget(o)); a.Mapping(set).Bool("stratify") && (o.Target == "" || kind != colCategory && kind != colNumber) {
			bad(set+".stratify", "needs a target of classes or numbers")
		}
	}
	for _, key := range []string{"group", "time"} {
		switch name := cmp.Or(a.Mapping("test").Text(key), a.Mapping("validation").Text(key)); {
		case name == "":
		case isTarget(o, name):
			bad("target", "column %q is also the %s of the split, so that no test value would be trained; name another column as %[2]s", name, key)
		case o.Columns[name] == "" && inputOfColumn(o, name) == "" && name != o.Weight:
			columns := map[string]string{name: colIgnore}
			maps.Copy(columns, o.Columns)
			o.Columns = columns
		}
	}
}
