package timeaxis

import (
	"math"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Instant is a point in time: seconds since 1970, or the number that a column of time has. It is
// unknown if At is NaN.
type Instant struct {
	At   float64
	Zone cell.Zone
}

// Unknown returns the time of a row that has none.
func Unknown() Instant { return Instant{At: math.NaN()} }

// Local returns what the clocks of the instant's zone show.
func (t Instant) Local() float64 { return t.At + float64(t.Zone.Offset) }

// Clock computes and writes the times of rows that a file does not have. With the zero Clock they are unknown.
type Clock struct {
	shard.Time
	Dates bool // the times are not plain numbers
}

// Clock returns the clock of the rows.
func (t *Order) Clock() Clock {
	if t.Fit == nil {
		return Clock{}
	}
	return Clock{*t.Fit, t.Times.Dates()}
}

// month is the mean length of a month, in seconds.
const month = 365.25 * day / 12

// months returns the number of calendar months between rows, or 0 if they go by another unit.
func (c Clock) months() int {
	n := math.Round(c.Step / month)
	if !c.Dates || math.Abs(c.Step-float64(n*month)) > 1.5*day {
		return 0
	}
	return int(n)
}

// interval returns Step without the error that inexact times give a mean.
func (c Clock) interval() float64 {
	for _, unit := range []float64{day, 60, 1} {
		if whole := float64(math.Round(c.Step/unit) * unit); c.Dates && math.Abs(c.Step-whole) < unit/100 && whole > 0 {
			return whole
		}
	}
	return c.Step
}

// After returns the time that is some rows after t, or before it if steps is negative.
func (c Clock) After(t Instant, steps int) Instant {
	switch n, parts := c.months(), cell.EqualParts(c.Part); {
	case c.Step == 0 || math.IsNaN(t.At):
		return Unknown()
	case n > 0:
		from := time.Unix(int64(math.Floor(t.Local())), 0).UTC()
		to := time.Date(from.Year(), from.Month()+time.Month(n*steps)+1, 0, from.Hour(), from.Minute(), from.Second(), 0, time.UTC) // its last day
		if from.AddDate(0, 0, 1).Day() != 1 && from.Day() < to.Day() {
			to = to.AddDate(0, 0, from.Day()-to.Day())
		}
		t.At += float64(to.Unix() - from.Unix())
	case parts > 0 && c.Dates && math.Abs(c.Step-365*day/float64(parts)) < day/2:
		from := time.Unix(int64(t.At), 0).UTC()
		t.At = float64(cell.PartStart(from.Year(), int(math.Round(float64((from.YearDay()-1)*parts)/365))+steps, parts).Unix())
	case c.Workdays:
		to := min(weekday(t.At), 4) + steps
		weeks := int(math.Floor(float64(to) / 5))
		t.At += float64((to + 2*weeks - weekday(t.At)) * day)
	default:
		t.At += float64(float64(steps) * c.interval())
	}
	return t
}

// Format writes a date in ISO 8601, or a number; an unknown time is "".
func (c Clock) Format(t Instant) string {
	switch {
	case math.IsNaN(t.At):
		return ""
	case !c.Dates:
		return strconv.FormatFloat(t.At, 'g', 14, 64)
	}
	at := time.UnixMilli(int64(math.Round(1000 * t.At))).In(time.FixedZone("", int(t.Zone.Offset)))
	switch {
	case t.Zone.Given:
		return at.Format("2006-01-02 15:04:05.999Z07:00")
	case math.Mod(t.At, day) == 0 && (c.Step == 0 || c.interval() >= day):
		return at.Format(time.DateOnly)
	}
	return at.Format("2006-01-02 15:04:05.999")
}

// Cycles returns the lengths in rows of the days, weeks and years that may be the season, the
// shortest first. Without dates they are the usual ones.
func (c Clock) Cycles() (rows []int) {
	switch n := c.months(); {
	case !c.Dates || c.Step == 0:
		return []int{4, 7, 12, 24}
	case c.Workdays:
		return []int{5, 261}
	case n > 0 && 12%n == 0 && n < 12:
		return []int{12 / n}
	}
	for _, cycle := range []float64{day, 7 * day, 365 * day} {
		if n := math.Round(cycle / c.interval()); 2 <= n && n <= maxSeason {
			rows = append(rows, int(n))
		}
	}
	return rows
}

// maxSeason is the longest season that is inferred, in rows: a week of five minutes each.
const maxSeason = 2016
