package table

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// This file serves the defaults up to release 0.7. In later ones, draft.Review also tests rare categories.

// A network memorizes the rows of a category with at least minRareValues values of fewer than maxRareRows
// rows each, on average. Tables of more than maxScreenedCells fields are not held in memory to test that.
const (
	minRareValues    = 20
	maxRareRows      = 100
	maxScreenedCells = 8 << 20
)

// ignoreNoise ignores the inferred categories with many rare values that tell nothing about the targets.
// Useful ones keep all their values. build sets the job for the columns of the table; the test needs its split.
func (a *auto) ignoreNoise(ctx context.Context, build func() error) error {
	before, suspects := draft.Draft{Spec: a.Spec, Settings: slices.Clone(a.Settings)}, a.rareCategories()
	if err := build(); err != nil || len(suspects) == 0 {
		return err
	}
	spec, err := a.provisional()
	if err != nil {
		return nil // applying the settings reports it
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
			"is ignored: its %d values are rare, and tell nothing about the target beyond the other columns; use %s to use it",
			c.Distinct, remedy.Column(name, c.Type))})
		c.Type, c.Reason, c.HighCardinality = profile.Ignore, "rare values, unrelated to the target", false
	}
	a.Draft = before
	return build()
}

// provisional returns the job with the settings so far. It leaves out the user's changes to single layers and
// inputs, whose indexes refer to the final job.
func (a *auto) provisional() (*job.Spec, error) {
	var removals []job.Setting
	for _, key := range a.Keys("") {
		if strings.Contains(key, "[") {
			removals = append(removals, job.Setting{Path: key})
		}
	}
	return a.With(slices.Concat(removals, a.Settings)...)
}

// rareCategories returns the inputs that ignoreNoise tests.
func (a *auto) rareCategories() (names []string) {
	given, t := a.Data.Options.(*dataset.CSV), a.Table
	if given.Target == "" || len(given.Inputs) > 0 || a.Start.Weights != "" || t.Rows*int64(len(t.Columns)) > maxScreenedCells {
		return nil
	}
	for _, c := range t.Columns {
		switch {
		case c.Task == profile.Multilabel, c.Task != "" && len(given.Targets) > 1 && 2*c.Missing > t.Rows/int64(len(given.Targets)):
			return nil // the test needs one value of each target, in most rows
		case c.Task != "" || given.Columns[c.Name] != "" || c.Type != profile.Category && c.Type != draft.TypeID:
		case c.Distinct >= minRareValues && t.Rows-c.Missing < maxRareRows*c.Distinct:
			names = append(names, c.Name)
		}
	}
	return names
}
