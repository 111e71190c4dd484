package table

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// startJob returns the job of the model that this job continues, if that model reads a table. Otherwise it returns nil.
func (a *auto) startJob() *job.Spec {
	old, _ := startmodel.Read(a.Spec, a.Root) // Ignore the error: it is reported later, when the weights are loaded.
	if old == nil || old.Job == nil || old.Job.Data.Format != a.Data.Format {
		return nil
	}
	return old.Job
}

// keepTypes copies some column types from the job of the model that is being continued. It does so for lists of
// numbers, images and short texts, whose inferred types depend on the release or on a statistical test. It reports
// whether it has changed any type.
func (a *auto) keepTypes(old *job.Spec) bool {
	given, _ := a.Value("data.columns").(object)
	before, _ := old.Value("data.columns").(object)
	types := object{}
	for _, c := range a.Table.Columns {
		switch kind, _ := before[c.Name].(string); {
		case given[c.Name] != nil || kind == "" || kind == c.Type:
		case kind == profile.Number && c.Type == profile.List, kind == profile.List && c.Type == profile.Number,
			c.Type == profile.Image && len(a.Start.Skip)+len(a.Start.Rename) == 0 && a.Auto.ImageEncoder == "",
			// Release 0.6 inferred file names such as 12.png to be numbers.
			kind == profile.Number && c.Type != profile.Image && len(c.Examples) > 0 && filekind.Is(c.Examples[0].Value, filekind.Image),
			kind == profile.Text && c.Task == "" && slices.Contains([]string{profile.Ignore, profile.Category}, c.Type):
			types[c.Name] = kind
		}
	}
	if len(types) > 0 {
		a.Replace("data.columns", draft.Overlay(given, types))
	}
	return len(types) > 0
}

// whyIgnored returns the warnings about ignored columns, formatted as additional lines for an error message.
func (a *auto) whyIgnored() (lines string) {
	for _, w := range a.Table.Warnings {
		if c := a.Table.Column(w.Column); c != nil && c.Type == profile.Ignore {
			lines += "\n  " + strings.TrimPrefix(w.Column+": "+w.Message, ": ")
		}
	}
	return lines
}
