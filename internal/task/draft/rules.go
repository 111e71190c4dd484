package draft

import (
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// LeavesRulesOfChatsOpen reports whether resolving may give the job a newer version of the parsing rules (data.rules)
// if its conversations need it.
func (d *Draft) LeavesRulesOfChatsOpen() bool {
	return !d.Has("data.rules") && !defaults.Of(d.Spec).EndsDefaults() && int(d.Defaults().DataRules) > int(rules.NewestOfTables)
}

// LeavesReadingOpen reports whether default fields that change how labels or images are read may be added to the job.
// It returns false for a job that continues a model, because that job inherits those fields. It also returns false if
// the job asks for the first edition (the oldest version of the numerics), or if another release has already filled in
// its defaults (see defaults.Mark.EndsDefaults).
func (d *Draft) LeavesReadingOpen() bool {
	return d.Start.Weights == "" && !(d.Has("edition") && d.Edition == edition.First) && !defaults.Of(d.Spec).EndsDefaults()
}

// IsOneLine reports whether the job still has "model: auto", and either was created without a job file or sets
// model.auto.one_line. Such a job gets additional defaults.
func (d *Draft) IsOneLine() bool { return d.Auto != nil && d.Auto.OneLine }
