package profile

import (
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

const (
	maxValues     = 1024 // distinct values that a column keeps
	filterWords   = maxValues / 4
	maxValueBytes = 512 // of each
	maxStrays     = 5   // distinct invalid values of a column of numbers or dates
	// patience is how far invalid fields may outnumber valid ones before a type is no longer tried.
	patience = 200
)

// column holds the statistics of a column.
type column struct {
	config *Config
	at     int
	name   string
	target bool

	present, missing int64
	empty            int64 // of the missing fields
	markers          int64 // of the present fields, those that are missing among numbers
	values           []value
	index            map[uint64]int      // of values, by fingerprint
	indexed          [filterWords]uint64 // a bit for each of them: most other values need no lookup
	distinct         stats.Distinct

	numbers    stats.Accumulator
	notNumbers strays
	code       bool // a number has a leading zero, or more digits than a float64 holds
	dates      dates
	notDates   strays
}

// value is a distinct value of a column.
type value struct {
	Count
	marker bool
}

// strays counts the fields that do not fit a type, and keeps the first few different ones.
type strays struct {
	count    int64
	examples []string
}

func (s *strays) add(field string) {
	if s.count++; len(s.examples) <= maxStrays && !slices.Contains(s.examples, wording.Clip(field)) {
		s.examples = append(s.examples, strings.Clone(wording.Clip(field)))
	}
}

// few reports whether the strays are exceptions among so many valid fields.
func (s *strays) few(valid int64) bool {
	all := valid + s.count
	return valid > 0 && (20*s.count <= all || len(s.examples) <= maxStrays && 3*s.count <= all)
}

// add takes a field of a row, and returns it as the leak checks need it.
func (c *column) add(field string, row int64) cell {
	if slices.Contains(c.config.MissingWords, field) {
		if c.missing++; field == "" {
			c.empty++
		}
		return cell{number: math.NaN()}
	}
	c.present++
	out := cell{number: math.NaN(), print: stats.Fingerprint(field)}
	marker := (field == "" || field[0] < '0' || field[0] > '9') && len(field) < 8 && c.config.MissingNumber(field)
	if marker {
		c.markers++
	} else {
		c.addNumber(&out, field, row)
		if c.notDates.count <= c.dates.count+patience && !c.dates.add(field) {
			c.notDates.add(field)
		}
	}
	c.distinct.Add(out.print)
	word, bit := &c.indexed[out.print/64%filterWords], uint64(1)<<(out.print%64)
	if *word&bit == 0 && len(c.values) == maxValues {
		return out
	}
	if i, known := c.index[out.print]; known {
		c.values[i].Count.Count++
	} else if len(c.values) < maxValues {
		c.index[out.print], *word = len(c.values), *word|bit
		kept := strings.Clone(strings.ToValidUTF8(field[:min(len(field), maxValueBytes)], ""))
		c.values = append(c.values, value{Count{kept, 1}, marker})
	}
	return out
}

func (c *column) addNumber(out *cell, field string, row int64) {
	if c.notNumbers.count > c.numbers.Present+patience {
		return
	}
	v, ok := c.config.Parse(c.at, field)
	if !ok {
		c.notNumbers.add(field)
		return
	}
	c.numbers.AddNumber(v, row)
	out.number = v
	if len(field) > 1 && (field[0] == '0' || len(field) > 15) && strings.Trim(field, "0123456789") == "" {
		c.code = true
	} else { // 1.0 is 1
		out.print = fingerprint(math.Float64bits(v + 0))
	}
}

// dates holds the dates of a column. Their order of day and month is known only at the end.
type dates struct {
	times     textfile.Times
	count     int64
	compact   bool       // they are numbers such as 20240131
	low, high [2]float64 // with the day first, and with the month first
}

// add reports whether a field is a date like those before it.
func (d *dates) add(field string) bool {
	times := d.times
	v, err := times.Read(field)
	if err != nil || !times.Dates() {
		return false
	}
	d.times, d.compact = times, strings.Trim(field, "0123456789") == ""
	for i, order := range [...]string{textfile.DayFirst, textfile.MonthFirst} {
		settled := times
		_ = settled.Settle(order, "") // it fails only without an order
		seconds := settled.Value(v)
		if d.count == 0 {
			d.low[i], d.high[i] = seconds, seconds
		}
		d.low[i], d.high[i] = min(d.low[i], seconds), max(d.high[i], seconds)
	}
	d.count++
	return true
}

// order returns the order of day and month, or "" if it is unknown or does not matter.
func (d *dates) order(assumed string) string {
	times := d.times
	if times.Settle(assumed, "") != nil {
		return ""
	}
	return times.Order()
}

// span returns the first and the last date.
func (d *dates) span(assumed string) (first, last string) {
	i := 0
	if d.order(assumed) == textfile.MonthFirst {
		i = 1
	}
	return encoder.FormatDate(d.low[i]), encoder.FormatDate(d.high[i])
}

// fraction returns the fraction of the rows with a kept value for which a condition holds.
func (c *column) fraction(holds func(value string) bool) float64 {
	return c.mean(func(value string) int {
		if holds(value) {
			return 1
		}
		return 0
	})
}

// mean returns the mean of a function over the rows with a kept value.
func (c *column) mean(f func(value string) int) float64 {
	var sum, rows int64
	for _, v := range c.values {
		sum, rows = sum+int64(f(v.Value))*v.Count.Count, rows+v.Count.Count
	}
	return float64(sum) / float64(max(rows, 1))
}

// words counts the words of a text. In scripts without spaces, two characters count as a word.
func words(text string) int {
	spaceless := 0
	for _, r := range text {
		if r > unicode.MaxLatin1 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai) {
			spaceless++
		}
	}
	return max(len(strings.Fields(text)), spaceless/2)
}
