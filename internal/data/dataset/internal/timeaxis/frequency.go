package timeaxis

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// intervals returns the nonzero time differences between consecutive rows of each series, in ascending order.
func (t *Order) intervals() (all []float64) {
	t.between(func(a, b *Point) {
		if b.At > a.At {
			all = append(all, b.At-a.At)
		}
	})
	slices.Sort(all)
	return all
}

// OtherFrequency checks that the sorted rows have the same frequency as the training data. It returns a message that
// describes the difference and its remedy, or "" if the frequencies agree. Gaps and a few stray rows are tolerated.
func (t *Order) OtherFrequency() string {
	all, clock := t.intervals(), t.Clock()
	n := len(all)
	if n < 3 || clock.Step == 0 {
		return ""
	}
	problem := func(usual float64) string {
		return fmt.Sprintf("the rows are %s apart, but the model was trained on rows that are %s apart; provide one row every %[2]s", clock.span(usual), clock.span(clock.Step))
	}
	weekends := 0
	for _, p := range t.Points {
		if clock.Workdays && weekday(p.At) > 4 {
			weekends++
		}
	}
	switch period := periodOf(clock.Step); {
	case all[n/10] > 1.5*clock.Step:
		return problem(all[n/2]) + ", or train a model on rows like these"
	case 1.5*all[n-1-n/10] < clock.Step && clock.Dates && period.Length() < 1.1*clock.Step:
		return problem(all[n/2]) + fmt.Sprintf(", or train with %s, which combines finer rows", remedy.Set("data.period", period))
	case 1.5*all[n-1-n/10] < clock.Step:
		return problem(all[n/2]) + ", or train a model on rows like these"
	case 10*weekends > n && weekends > 2:
		return "the rows include weekends, but the model was trained on workdays; remove them, or train a model on rows like these"
	}
	return ""
}

// span formats an interval between rows for a message, such as "7 days".
func (c Clock) span(step float64) string {
	c.Step = step
	switch n := c.months(); {
	case !c.Dates:
		return fmt.Sprintf("%.6g", step)
	case n > 0:
		return wording.Plural(n, "month")
	}
	for i, unit := range []float64{day, hour, 60, 1} {
		if n := math.Round(step / unit); n > 0 && math.Abs(step/unit-n) < 0.05 {
			return wording.Plural(int(n), []string{"day", "hour", "minute", "second"}[i])
		}
	}
	return fmt.Sprintf("%.3g seconds", step)
}

// periodOf returns the shortest calendar period that is at least about as long as interval, or a year if there is none.
func periodOf(interval float64) (p Period) {
	for _, name := range Periods() {
		p = Period(name)
		if p.Length() > 0.9*interval || p == "year" {
			break
		}
	}
	return p
}

// likelyPeriod guesses the period to which the user would want to resample the sorted rows. It returns "" if no period
// is plausible.
func (t *Order) likelyPeriod() Period {
	all := t.intervals()
	switch {
	case len(all) == 0, !t.Times.Dates() && slices.ContainsFunc(t.Points, func(p Point) bool { return !isWhole(p.At) }):
		return ""
	case !t.Times.Dates() && all[0] > 1:
		return ""
	case !t.Times.Dates():
		return Step
	}
	first, last, events := math.Inf(1), math.Inf(-1), false
	for _, p := range t.Points {
		first, last, events = min(first, p.At), max(last, p.At), events || math.Mod(p.Instant().Local(), hour) != 0
	}
	if events && last-first > 60*day {
		return periodOf(max(all[0], day))
	}
	return periodOf(all[0])
}

// sumRemedy returns a sentence that suggests resampling, for the end of the error about rows with the same time. It
// returns "" if no period is plausible.
func (t *Order) sumRemedy() string {
	if p := t.likelyPeriod(); p != "" {
		return fmt.Sprintf(". To sum the rows of each %s, as for sales, train with %s", p, remedy.Set("data.period", p))
	}
	return ""
}

// Advice returns a warning if the sorted rows look like a log of events, such as sales, and "" otherwise. In such data,
// a period without rows probably means zero and not a missing value.
func (t *Order) Advice() string {
	p := t.likelyPeriod()
	if p == "" || t.Fit.Step > 0 && (t.Gaps < 3 || t.Fit.Step < 0.9*p.Length()) {
		return ""
	}
	var absent, shared, gaps int64
	t.between(func(a, b *Point) {
		d := p.Index(b.Instant().Local()) - p.Index(a.Instant().Local())
		absent, gaps = absent+max(d-1, 0), gaps+int64(b.Steps-1)
		if d == 0 {
			shared++
		}
	})
	rows := int64(len(t.Points))
	effect := "their values count as unknown, not as 0"
	switch {
	case t.Fit.Step > 0 && 20*gaps < rows, absent+shared == 0:
		return ""
	case t.Fit.Step == 0:
		effect = "rows count as evenly spaced, and forecasts are per row, not per " + string(p)
	}
	problem := fmt.Sprintf("%.0f %% of the %ss have no row", 100*float64(absent)/float64(absent+rows-shared), p)
	if shared > absent {
		problem = fmt.Sprintf("the %ss have several rows each", p)
	}
	return fmt.Sprintf("%s: %s. If a period without rows means 0, as for sales, use %s and %s; for measurements, use that period and %s",
		problem, effect, remedy.Set("data.period", p), remedy.Set("data.gaps", "zero"), remedy.Set("data.combine.COLUMN", "mean"))
}
