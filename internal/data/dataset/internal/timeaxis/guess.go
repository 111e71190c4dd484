package timeaxis

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// guessPart decides whether a number next to the year counts months, quarters, weeks or other parts of a year. It runs
// before the times are read. Under current rules it infers the answer only from the training file, because a short
// history for a forecast holds too little evidence.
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

// checkYears checks, after the times are read, that ambiguous times such as 24-Jan plausibly give a year and not a day.
// It returns an error if they do not, and records a warning if that is in doubt.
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

// Doubt returns a warning if the times may have been misinterpreted, and "" otherwise.
func (t *Order) Doubt() string { return cmp.Or(t.doubt, t.lookalike.Warning()) }
