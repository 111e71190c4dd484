package resolve

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A continued model keeps the input columns of its start model. This file warns where the new data would suggest others.

// stillIgnored warns of the columns that the start model ignores, but that a new model would learn from, such as one that
// used to be constant. A model file does not record why it ignores a column, so a job silences the warning by naming the column itself.
func (r *resolver) stillIgnored(ctx context.Context, train *dataset.Part) []dataset.Warning {
	old := r.start
	if old.Job == nil || !r.spec.Has("data.target") || old.Splits[shard.Train].SHA256 == startmodel.Digest(r.data.Train) {
		return nil
	}

	oldTypes, _ := old.Job.Value("data.columns").(object)
	named := r.given.Keys("data.columns")
	for _, field := range []string{"time", "by", "test.group", "test.time", "validation.group", "validation.time"} {
		named = append(named, draft.Texts(r.spec.Value("data."+field))...)
	}
	var ignored []string
	for _, c := range train.Columns {
		if c.Type == profile.Ignore && oldTypes[c.Name] == profile.Ignore && !slices.Contains(named, c.Name) {
			ignored = append(ignored, c.Name)
		}
	}
	if len(ignored) == 0 {
		return nil
	}

	table, err := dataset.Profile(ctx, withoutTypes(Data(r.spec, r.root), ignored), r.root)
	if err != nil { // the job itself can be read, and must not fail for the sake of a warning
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

// withoutTypes returns a copy of a table's spec in which some columns have no type, so that a profile infers it.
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

// forKeptInputs adapts the warnings that advise to ignore an input, which fails if the start weights read it.
// A column that is constant only in the new data does no harm, so it gets no warning at all.
func (r *resolver) forKeptInputs(warnings []dataset.Warning) (adapted []dataset.Warning) {
	if input, _ := r.start.Keeps(&r.spec.Start); !input || r.start.Data == nil || len(r.start.Data.Fit.Columns) == 0 {
		return warnings
	}
	for _, w := range warnings {
		if w.Kind == finding.Useless {
			w.Message += ", but only for a new model, because the start model reads this column"
		}
		if w.Kind == finding.Empty {
			w.Message = "has no value in any training row, but the start model reads it; fill it in, or train a new model without this column"
		}
		if w.Kind != finding.Constant {
			adapted = append(adapted, w)
		}
	}
	return adapted
}
