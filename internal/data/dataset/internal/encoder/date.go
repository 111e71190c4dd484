package encoder

import (
	"errors"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func timeOf(seconds float64) time.Time { return time.Unix(int64(math.Floor(seconds)), 0).UTC() }

// weekdays returns the names of a date's one-hot weekday features, in the order of time.Weekday.
func weekdays() []string {
	return []string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}
}

// Date encodes a time, given in seconds since 1970, as the calendar features that its column lists. The trend feature
// is the time itself, standardized and softly clipped. The weekday is one-hot. The features month, day and hour are the
// sine and cosine of the position within the year, the month and the day. A missing date is encoded as zeros.
type Date struct {
	features []func(t time.Time, seconds float64) float64
}

// NewDate returns the encoder of a date column.
func NewDate(c shard.Column) Date {
	var d Date
	for _, name := range c.Calendar {
		cycle, wave, _ := strings.Cut(name, "_")
		weekday := time.Weekday(slices.Index(weekdays(), name))
		d.features = append(d.features, func(t time.Time, seconds float64) float64 {
			switch {
			case name == "trend":
				return NewNumber(c).scale(seconds)
			case wave == "cos":
				return cosTurns(phase(t, cycle))
			case wave == "sin":
				return cosTurns(phase(t, cycle) - 0.25)
			case t.Weekday() == weekday:
				return 1
			}
			return 0
		})
	}
	return d
}

// phase returns the position of t within a cycle, from 0 to 1. The cycle "hour" spans a day, "day" spans a month, and
// "month" spans a year.
func phase(t time.Time, cycle string) float64 {
	if cycle == "hour" {
		return float64(3600*t.Hour()+60*t.Minute()+t.Second()) / 86400
	}
	day := float64(t.Day()-1) / float64(time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day())
	if cycle == "day" {
		return day
	}
	return (float64(t.Month()-1) + day) / 12
}

// cosTurns returns cos(2πx) for |x| ≤ 1.
func cosTurns(x float64) float64 {
	x = math.Abs(x)
	return detmath.CosPi(float64(2 * min(x, 1-x)))
}

// Encode implements Encoder.
func (d Date) Encode(dst []byte, v Value) ([]byte, Result) {
	if v.Missing {
		return appendZeros(dst, len(d.features)), Result{}
	}
	t := timeOf(v.Number)
	for _, f := range d.features {
		dst = appendFloat(dst, float32(f(t, v.Number)))
	}
	return dst, Result{}
}

// UnixTime is the shard.Column.Unit of a date column whose values are Unix timestamps.
const UnixTime = "Unix time"

// DateFitter fits a date column. It detects whether the day or the month comes first, and which calendar features vary
// in the data.
type DateFitter struct {
	// Order is the order of day and month to assume if the dates are ambiguous, or "".
	Order string

	// Times parses the dates, and collects the evidence for the order of day and month.
	Times cell.Times

	// dmy and mdy collect statistics for reading the dates with the day first and with the month first. Both are
	// needed, because the right order is known only after all values have been seen.
	dmy, mdy calendar
}

// calendar records which calendar values occur among a column's dates. Each uint32 is a bit set with one bit per value.
type calendar struct {
	trend                         NumberFitter
	weekdays, months, days, hours uint32
}

// Add implements Fitter. It returns cell.ErrNotDate if the value is not a date, and passes on any other error from
// parsing it.
func (f *DateFitter) Add(v Value) error {
	t, err := f.Times.Read(v.Text)
	if errors.Is(err, cell.ErrNotTime) || err == nil && !f.Times.Dates() {
		return cell.ErrNotDate
	}
	if err != nil {
		return err
	}
	return errors.Join(f.dmy.add(f.Times, t, cell.DayFirst), f.mdy.add(f.Times, t, cell.MonthFirst))
}

func (c *calendar) add(times cell.Times, v cell.Time, order string) error {
	err := times.Settle(order, "")
	seconds := times.Value(v)
	t := timeOf(seconds)
	c.weekdays, c.months, c.days, c.hours = c.weekdays|1<<t.Weekday(), c.months|1<<t.Month(), c.days|1<<t.Day(), c.hours|1<<t.Hour()
	return errors.Join(err, c.trend.Add(Value{Number: seconds}))
}

// Settle decides the order of day and month, and must be called before Fit. It returns cell.ErrDateOrder if the dates
// are ambiguous and Order is empty.
func (f *DateFitter) Settle() error {
	if f.Times.Settle(f.Order, "") != nil {
		return cell.ErrDateOrder
	}
	return nil
}

// Fit implements Fitter.
func (f *DateFitter) Fit(c *shard.Column, fit *shard.Fit) {
	seen := &f.dmy
	c.Order = f.Times.Order()
	if c.Order == cell.MonthFirst {
		seen = &f.mdy
	}
	if f.Times.IsUnix() {
		c.Unit = UnixTime
	}
	seen.trend.Normalize = "standard"
	seen.trend.Fit(c, fit)
	c.Clip, c.Calendar = robustClip, []string{"trend"}
	varies := func(set uint32) bool { return bits.OnesCount32(set) > 1 }
	// If all dates are on the same day of the month, as in monthly data, their weekday means nothing.
	if varies(seen.weekdays) && varies(seen.days) {
		c.Calendar = append(c.Calendar, weekdays()...)
	}
	for i, set := range []uint32{seen.months, seen.days, seen.hours} {
		if cycle := []string{"month", "day", "hour"}[i]; varies(set) {
			c.Calendar = append(c.Calendar, cycle+"_sin", cycle+"_cos")
		}
	}
}
