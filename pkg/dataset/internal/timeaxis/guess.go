package timeaxis

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
)

// guessPart decides, before the times are read, what a number beside the year counts. Only the training file is
// asked, as a short history shows too little.
func (t *Order) guessPart(o Options, rows *tablefile.Rows, time []int) {
	switch rules := o.Times.Rules; {
	case o.PerYear != 0:
		t.Times.Part = cell.PartOf(o.PerYear)
	case rows.IsTrainingFile() || !rules.ChecksGuesses():
		var verdict cell.Verdict
		t.Times.Part, verdict = rows.PartsOfYear(time).Settle(rules, o.Times.Part)
		t.doubt = verdict.Warning(remedy.Set("data.per_year", remedy.Verbatim("N")))
	}
}

// checkYears tests, after the times are read, whether those such as 24-Jan have a year.
func (t *Order) checkYears(o Options, rows *tablefile.Rows) error {
	switch verdict := t.lookalike.CheckYears(); {
	case o.PerYear != 0:
		t.lookalike = cell.Lookalike{}
	case !rows.IsTrainingFile() || !o.Times.Rules.ChecksGuesses():
	case verdict.Rejected:
		return &datafile.Error{Path: "data.time", File: rows.Source.Name, Msg: verdict.Warning(remedy.Set("data.per_year", 12))}
	case verdict.Doubt != "":
		t.doubt = verdict.Doubt + "; use " + remedy.Set("data.per_year", 12) + " to confirm that, or write days like 2025-01-24"
	}
	return nil
}

// Doubt returns the warning about times that may mean something else, or "".
func (t *Order) Doubt() string { return cmp.Or(t.doubt, t.lookalike.Warning()) }
