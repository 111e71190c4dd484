package table

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A wide table, such as gene expression data or spectra, has too many columns to list in a job file. Its job lists only
// the exceptions, and covers all remaining columns with the field data.other_columns.

// maxNamingBytes is the maximum size of a job file, which limits how many columns it can list.
const maxNamingBytes = 128 << 10

// otherType returns the type of the columns that data.other_columns should cover. It returns an empty string if the job
// should list all columns individually.
func (a *auto) otherType() string {
	switch {
	case a.Has("data.other_columns"):
		return typeOfOthers(a.Spec)
	case !a.MayUseNewFields() || a.Has("data.inputs") || a.Auto.Finetune != "":
		return ""
	case a.start != nil && a.start.Has("data.other_columns"):
		return typeOfOthers(a.start)
	case a.Start.Weights != "":
		return ""
	}

	numbers, categories := len(a.columnsOf(profile.Number)), len(a.columnsOf(profile.Category))
	switch {
	case max(numbers, categories) < defaults.WideColumns:
		return ""
	case numbers < categories:
		return profile.Category
	}
	return profile.Number
}

func typeOfOthers(spec *job.Spec) string {
	return cmp.Or(spec.Data.Options.(*dataset.CSV).OtherType, profile.Number)
}

// columnsOf returns the columns of a type that are not targets.
func (a *auto) columnsOf(kind string) (all []*profile.Column) {
	for i, c := range a.Table.Columns {
		if c.Type == kind && c.Task == "" {
			all = append(all, &a.Table.Columns[i])
		}
	}
	return all
}

// keepConstants gives constant columns the same type as the bulk of a wide table's columns, so that the job need not
// list them as exceptions. Thousands of genes may be constant.
func (a *auto) keepConstants() {
	given, _ := a.Value("data.columns").(object)
	for i := range a.Table.Columns {
		c := &a.Table.Columns[i]
		if c.Name == "" || c.Task != "" || given[c.Name] != nil || c.Distinct > 1 || len(c.Examples) > 1 {
			continue
		}

		fits := len(c.Examples) == 1 && (a.other == profile.Category || isFinite(c.Examples[0].Value))
		if fits && (c.Type == profile.Category || c.Finding == finding.Constant) {
			c.Type = a.other
		}
	}
}

func isFinite(text string) bool {
	v, err := strconv.ParseFloat(text, 64)
	return err == nil && !math.IsNaN(v) && !math.IsInf(v, 0)
}

// omitOthers sets data.other_columns, and removes the columns that it covers from the given column types and inputs.
func (a *auto) omitOthers(types, inputs object) {
	given, _ := a.Value("data.columns").(object)
	own := a.Data.Options.(*dataset.CSV)
	input := cmp.Or(own.OtherColumns, inputOfType(a.other))
	columns, _ := inputs[input].([]string)

	var listed []string
	for _, name := range columns {
		if types[name] != a.other || slices.Contains(own.Inputs[input], name) {
			listed = append(listed, name)
		} else if given[name] == nil {
			delete(types, name)
		}
	}

	inputs[input] = listed
	if listed == nil {
		delete(inputs, input)
	}
	a.Set("data.other_columns", input)
	a.Because("data.other_columns", "the table has too many columns to name each")
	if a.other != profile.Number {
		a.Set("data.other_type", a.other)
		a.Because("data.other_type", "the type of most columns")
	}
}

// withOtherColumns returns the columns of each network input that the job specifies. It includes the columns that the
// job does not list individually, but covers with data.other_columns.
func (a *auto) withOtherColumns(given *dataset.CSV) map[string][]string {
	inputs, listed := maps.Clone(given.Inputs), slices.Concat(slices.Collect(maps.Values(given.Inputs))...)
	for _, c := range a.columnsOf(a.other) {
		if c.Name != given.Weight && !slices.Contains(listed, c.Name) {
			inputs[given.OtherColumns] = append(inputs[given.OtherColumns], c.Name)
		}
	}
	maps.DeleteFunc(inputs, func(_ string, columns []string) bool { return len(columns) == 0 })
	return inputs
}

// checkNaming returns an error if listing the columns in data.columns and data.inputs would exceed the maximum size of
// a job file.
func checkNaming(types, inputs object) error {
	size := 0
	for name, kind := range types {
		size += len(fmt.Sprintf("%s: %s, ", name, kind))
	}
	for _, columns := range inputs {
		size += len(strings.Join(columns.([]string), ", "))
	}
	if size <= maxNamingBytes {
		return nil
	}
	return nn.Error{Path: "data.columns", Msg: fmt.Sprintf("the table has too many columns: listing %d of them in the job would take %d "+
		"KiB, but the limit is %d KiB. Remove columns, or shorten their names. Or encode the categorical columns as numbers, "+
		"because a wide table's numeric columns need not be listed", len(types), size>>10, maxNamingBytes>>10)}
}
