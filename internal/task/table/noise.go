package table

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// This file implements a default for jobs of release 0.7 and earlier: ignoring categorical columns that are only noise.
// For later versions, draft.Review does that.

// A network could memorize rows by a categorical column with many rare values, so such a column is tested for
// usefulness. It is tested if it has at least minRareValues distinct values, with fewer than maxRareRows rows per value
// on average. The test holds the table in memory, so it is skipped for tables with more than maxScreenedCells cells.
const (
	minRareValues    = 20
	maxRareRows      = 100
	maxScreenedCells = 8 << 20
)

// ignoreNoise ignores inferred categorical columns whose many rare values carry no information about the targets.
// Useful columns keep all their values.
//
// build must fill in the job for the current column types. It is called once before the test, which needs the job's
// split, and again if any column is ignored.
func (a *auto) ignoreNoise(ctx context.Context, build func() error) error {
	before, suspects := draft.Draft{Spec: a.Spec, Settings: slices.Clone(a.Settings)}, a.rareCategories()
	if err := build(); err != nil || len(suspects) == 0 {
		return err
	}
	spec, err := a.provisional()
	if err != nil {
		return nil // The same error is reported when the settings are applied.
	}
	noise, err := dataset.Uninformative(ctx, spec.Data, a.Root, suspects)
	inputs := 0
	for _, columns := range a.inputs() {
		inputs += len(columns)
	}
	if err != nil || len(noise) == 0 || len(noise) == inputs {
		return err
	}
	for _, name := range noise {
		c := a.Table.Column(name)
		a.Table.Warnings = append(a.Table.Warnings, profile.Warning{Column: name, Message: fmt.Sprintf(
			"this column is ignored, because its %d values are rare and add no information about the target; to keep it, use %s",
			c.Distinct, remedy.Column(name, c.Type))})
		c.Type, c.Reason, c.HighCardinality = profile.Ignore, "rare values, unrelated to the target", false
	}
	a.Draft = before
	return build()
}

// provisional returns the job with the pending settings applied. It omits the user's overrides of individual layers and
// inputs, because their indexes refer to the final job.
func (a *auto) provisional() (*job.Spec, error) {
	var removals []job.Setting
	for _, key := range a.Keys("") {
		if strings.Contains(key, "[") {
			removals = append(removals, job.Setting{Path: key})
		}
	}
	return a.With(slices.Concat(removals, a.Settings)...)
}

// rareCategories returns the categorical input columns that have many rare values, and should be tested by ignoreNoise.
func (a *auto) rareCategories() (names []string) {
	given, t := a.Data.Options.(*dataset.CSV), a.Table
	if given.Target == "" || len(given.Inputs) > 0 || a.Start.Weights != "" || t.Rows*int64(len(t.Columns)) > maxScreenedCells {
		return nil
	}
	for _, c := range t.Columns {
		switch {
		case c.Task == profile.Multilabel, c.Task != "" && len(given.Targets) > 1 && 2*c.Missing > t.Rows/int64(len(given.Targets)):
			return nil // Skip the test, because it needs a single value for each target in most rows.
		case c.Task != "" || given.Columns[c.Name] != "" || c.Type != profile.Category && c.Type != draft.TypeID:
		case c.Distinct >= minRareValues && t.Rows-c.Missing < maxRareRows*c.Distinct:
			names = append(names, c.Name)
		}
	}
	return names
}
