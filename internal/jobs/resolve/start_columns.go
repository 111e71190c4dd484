package resolve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A job that continues a model keeps that model's input columns. This file handles the cases in which the new data or
// the job's settings call for different columns.

// checkTypedColumns returns an error if the job gives a type to a column that is not among the inputs of the model that
// it continues. The user expects the model to learn from such a column, but the model has no weights for it.
func (r *resolver) checkTypedColumns(train *dataset.Part) error {
	if r.start.Job == nil {
		return nil
	}
	types, _ := r.spec.Value("data.columns").(object)
	oldTypes, _ := r.start.Job.Value("data.columns").(object)
	for _, c := range train.Columns {
		kind := types[c.Name]
		isNewType := kind != nil && kind != profile.Ignore && kind != oldTypes[c.Name]
		isRead := c.Type != profile.Ignore
		if isNewType && !isRead && !slices.Contains(r.splitColumns(), c.Name) {
			return r.spec.Explain(nn.Error{Path: "data.columns." + c.Name, Msg: fmt.Sprintf(
				"cannot use this column as %v, because %s was trained without it, and continued training cannot add inputs. "+
					"Train a new model to learn from the column, or use %s", kind, r.spec.Start.Weights, remedy.Column(c.Name, profile.Ignore))})
		}
	}
	return nil
}

// explainMissingInputs adds a remedy to errors about columns that the start model reads, but the data lack. The user did
// not name these columns, so the error alone would not show why they are needed.
func (r *resolver) explainMissingInputs(err error) error {
	problems, ok := errors.AsType[job.Problems](err)
	if !ok || r.start == nil || r.start.Data == nil {
		return err
	}

	for i, p := range problems {
		isColumn := func(c shard.Column) bool { return c.Name == p.Finding.Column }
		isRead := strings.HasPrefix(p.Finding.Field, "data.inputs") && !r.given.Has("data.inputs") ||
			slices.ContainsFunc(r.start.Data.Fit.Columns, isColumn)
		if p.Finding.Kind == finding.NoColumn && isRead {
			problems[i].Message += fmt.Sprintf("; %s reads this column, so add it to the data, or train a new model without it", r.spec.Start.Weights)
		}
	}
	return err
}

// splitColumns returns the columns by which the job orders, groups or splits its rows.
func (r *resolver) splitColumns() (names []string) {
	for _, field := range []string{"time", "by", "test.group", "test.time", "validation.group", "validation.time"} {
		names = append(names, draft.Texts(r.spec.Value("data."+field))...)
	}
	return names
}

// stillIgnored warns about columns that are ignored because the continued model ignored them, although a new model
// would learn from them. An example is a column that used to be constant. A model file does not record why a column is
// ignored. If it is intentional, the user silences the warning by listing the column in the job.
func (r *resolver) stillIgnored(ctx context.Context, train *dataset.Part) []dataset.Warning {
	old := r.start
	if old.Job == nil || !r.spec.Has("data.target") || old.Splits[shard.Train].SHA256 == startmodel.Digest(r.data.Train) {
		return nil
	}

	oldTypes, _ := old.Job.Value("data.columns").(object)
	named := slices.Concat(r.given.Keys("data.columns"), r.splitColumns())
	var ignored []string
	for _, c := range train.Columns {
		if c.Type == profile.Ignore && oldTypes[c.Name] == profile.Ignore && !slices.Contains(named, c.Name) {
			ignored = append(ignored, c.Name)
		}
	}
	if len(ignored) == 0 {
		return nil
	}

	data := withoutTypes(Data(r.spec, r.root), ignored)
	table, err := dataset.Profile(ctx, data, r.root)
	if o, isTable := data.Options.(*dataset.CSV); isTable && err == nil {
		// A new model would choose its own inputs, and would also ignore the columns that fail this review.
		o.Inputs = nil
		err = dataset.ReviewInputs(ctx, data, r.root, table, false)
	}
	if err != nil { // The job's data are readable, so do not fail the job for the sake of a warning.
		return nil
	}
	useful := slices.DeleteFunc(ignored, func(name string) bool {
		c := table.Column(name)
		return c == nil || c.Type == profile.Ignore || c.HighCardinality || c.Leak != ""
	})
	if len(useful) == 0 {
		return nil
	}
	return []dataset.Warning{{Field: "data.columns", Message: fmt.Sprintf(
		"the columns %s vary in these data, but the start model ignores them, perhaps because they were constant or because you left them out; to learn from them, train a new model, or else use %s",
		someNames(useful), remedy.Column(useful[0], profile.Ignore))}}
}

// withoutTypes returns a copy of a table's data spec without the declared types of the given columns, so that profiling
// infers their types from the data.
func withoutTypes(data dataset.Spec, columns []string) dataset.Spec {
	untype := func(o *dataset.CSV) {
		o.Columns = maps.Clone(o.Columns)
		maps.DeleteFunc(o.Columns, func(name, _ string) bool { return slices.Contains(columns, name) })
	}
	switch o := data.Options.(type) {
	case *dataset.CSV:
		table := *o
		untype(&table)
		data.Options = &table
	case *dataset.Series:
		series := *o
		untype(&series.CSV)
		data.Options = &series
	}
	return data
}

// forKeptInputs rewrites warnings that advise ignoring an input column, because that advice would fail if the start
// weights read the column. Warnings about constant columns are dropped, since a column that is constant only in the new
// data does no harm.
func (r *resolver) forKeptInputs(warnings []dataset.Warning) (adapted []dataset.Warning) {
	if input, _ := r.start.Keeps(&r.spec.Start); !input || r.start.Data == nil || len(r.start.Data.Fit.Columns) == 0 {
		return warnings
	}
	for _, w := range warnings {
		if w.Kind == finding.Useless {
			w.Message += ", but only for a new model, because the start model reads this column"
		}
		if w.Kind == finding.Empty {
			w.Message = "has no value in any training row, but the start model reads it; fill in the column, or train a new model without this column"
		}
		if w.Kind != finding.Constant {
			adapted = append(adapted, w)
		}
	}
	return adapted
}
