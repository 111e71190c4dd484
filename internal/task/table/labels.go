package table

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// claimLabels makes a job a multi-label classification if it has several targets, and all are columns of 0 and 1. The
// columns then form one vector under one loss, as a column of lists does. A job that has chosen its own outputs, another
// loss, or types for the targets keeps them.
func claimLabels(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	d := &draft.Draft{Spec: spec}
	table, ok := spec.Data.Options.(*dataset.CSV)
	if !ok || len(table.Targets) < 2 || d.Has("outputs") {
		return spec, nil
	}

	old, _ := startmodel.Read(spec, root) // Ignore the error: it is reported later, when the weights are loaded.
	var oldTargets []string
	if old.Job != nil {
		oldTargets = draft.Texts(old.Job.Value("data.target"))
	}
	// Each unit of the start model's head stands for one label, so the columns must be in that model's order.
	if !slices.Equal(table.Targets, oldTargets) && isPermutation(table.Targets, oldTargets) && isBinary(old.Job) {
		d.Settings = append(d.Settings, old.Job.Copy("data.target"))
	}

	addsHead := slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Output == pretrained.Head })
	isOpen := !d.Has("loss") && (spec.Auto != nil || addsHead) || spec.Auto != nil && isBinary(spec)
	if !isOpen || slices.ContainsFunc(table.Targets, func(name string) bool { return table.Columns[name] != "" }) {
		return d.Apply()
	}

	// A job that continues a model with several targets must treat them as that model does.
	loss := job.Setting{Path: "loss", Value: draft.BinaryLoss}
	if len(oldTargets) > 1 {
		if !isBinary(old.Job) {
			return spec, nil
		}
		loss = old.Job.Copy("loss")
	}

	t, err := dataset.Profile(ctx, spec.Data, root)
	if err != nil || slices.ContainsFunc(table.Targets, func(name string) bool { return !isIndicator(t.Column(name)) }) {
		return d.Apply() // The same error is reported when the data are read.
	}

	given, _ := d.Value("data.columns").(object)
	types := object{}
	for _, name := range table.Targets {
		types[name] = profile.Number
	}
	d.Replace("data.columns", draft.Overlay(given, types))
	if !d.Has("loss") {
		d.Settings = append(d.Settings, loss)
		d.Because("loss", "each target is a label, which a record has or lacks")
	}
	return d.Apply()
}

func isPermutation(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func isBinary(spec *job.Spec) bool { return objective.BaseLoss(spec.Net.Loss) == draft.BinaryLoss }

// isIndicator reports whether every row of a column has 0 or 1. The column may be constant, as that of a rare label is
// in a small table. A column with gaps does not count, because only separate outputs can skip a single missing target.
func isIndicator(c *profile.Column) bool {
	isOther := func(e profile.Count) bool {
		return !slices.Contains([]string{"0", "1", "0.0", "1.0", "0,0", "1,0", "false", "true"}, unicode15.ToLower(e.Value))
	}
	return c != nil && c.Missing == 0 && len(c.Examples) > 0 && int64(len(c.Examples)) >= c.Distinct && !slices.ContainsFunc(c.Examples, isOther)
}

// hasLabelColumns reports whether each of the targets is one label of a multi-label classification.
func (a *auto) hasLabelColumns(targets []profile.Column) bool {
	return len(targets) > 1 && isBinary(a.Spec)
}

// acceptTruthValues corrects the profile of labels that are written as True and False. Those count as invalid numbers in
// the profile, so their rows would be dropped, although the table's reader takes them for 1 and 0.
func (a *auto) acceptTruthValues(targets []profile.Column) {
	for _, t := range targets {
		if word := unicode15.ToLower(t.InvalidExample); a.hasLabelColumns(targets) && (word == "true" || word == "false") {
			c := a.Table.Column(t.Name)
			c.Missing, c.Invalid, c.InvalidExample = c.Missing-c.Invalid, 0, ""
			c.Distinct = int64(len(c.Examples))
			a.Table.Warnings = slices.DeleteFunc(a.Table.Warnings, func(w profile.Warning) bool { return w.Column == c.Name })
		}
	}
}

// joinLabels returns the targets by which the network and its training are chosen. It replaces the columns of a
// multi-label target with the equivalent column of lists, and returns other targets unchanged.
func (a *auto) joinLabels(targets []profile.Column) []profile.Column {
	if !a.hasLabelColumns(targets) {
		return targets
	}

	for _, t := range targets {
		c := a.Table.Column(t.Name)
		c.Task, c.Reason = profile.Multilabel, "one of the labels"
	}
	joined := targets[0]
	joined.Type, joined.Task, joined.Distinct = profile.List, profile.Multilabel, int64(len(targets))
	return []profile.Column{joined}
}
