package timeaxis

import (
	"math"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Instant is a point in time. At is in seconds since 1970 if the time column holds dates, and is the column's own value
// if the column holds plain numbers. At is NaN if the time is unknown.
type Instant struct {
	At   float64
	Zone cell.Zone
}

// Unknown returns the Instant of a row that has no time.
func Unknown() Instant { return Instant{At: math.NaN()} }

// Local returns the wall-clock time in the instant's own time zone, in seconds since 1970.
func (t Instant) Local() float64 { return t.At + float64(t.Zone.Offset) }

// Clock computes and formats the times of rows that are not in the file, such as the rows of a gap or of a forecast.
// The zero Clock gives all such rows an unknown time.
type Clock struct {
	shard.Time
	Dates bool // Dates is true if the times are dates, and false if they are plain numbers.
}

// Clock returns a Clock with the interval and the kind of times that the ordered rows have.
func (t *Order) Clock() Clock {
	if t.Fit == nil {
		return Clock{}
	}
	return Clock{*t.Fit, t.Times.Dates()}
}

// month is the mean length of a month, in seconds.
const month = 365.25 * day / 12

// months returns the interval between rows in calendar months, or 0 if the interval is not a whole number of months.
func (c Clock) months() int {
	n := math.Round(c.Step / month)
	if !c.Dates || math.Abs(c.Step-float64(n*month)) > 1.5*day {
		return 0
	}
	return int(n)
}

// interval returns the time between rows (c.Step), rounded to whole days, minutes or seconds if it is very close to
// them. Step is a mean of observed intervals, so imprecise timestamps can make it slightly off.
func (c Clock) interval() float64 {
	for _, unit := range []float64{day, 60, 1} {
		if whole := float64(math.Round(c.Step/unit) * unit); c.Dates && math.Abs(c.Step-whole) < unit/100 && whole > 0 {
			return whole
		}
	}
	return c.Step
}

// After returns the time that lies the given number of rows after t. A negative number counts backward.
func (c Clock) After(t Instant, steps int) Instant {
	switch n, parts := c.months(), cell.EqualParts(c.Part); {
	case c.Step == 0 || math.IsNaN(t.At):
		return Unknown()
	case n > 0:
		from := time.Unix(int64(math.Floor(t.Local())), 0).UTC()
		// Day 0 of the following month is the last day of the target month.
		to := time.Date(from.Year(), from.Month()+time.Month(n*steps)+1, 0, from.Hour(), from.Minute(), from.Second(), 0, time.UTC)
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

// Format returns t as an ISO 8601 date, or as a number if the times are not dates. It returns "" for an unknown time.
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

// Cycles returns the candidate season lengths in rows, shortest first. They are the lengths of a day, a week and a
// year, as far as the interval between rows allows them. If the times are not dates or the interval is unknown, Cycles
// returns a fixed list of common lengths.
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

// maxSeason is the longest season that is inferred, in rows. It equals one week of rows at five-minute intervals.
const maxSeason = 2016
