package daemon

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

const (
	day    = 24 * time.Hour
	maxAge = 100 * 365 * day
)

// age is a flag value for a long duration. It accepts a number of days, such as 30d, or anything that
// time.ParseDuration accepts.
type age time.Duration

func (a *age) String() string {
	switch d := time.Duration(*a); {
	case d == 0:
		return ""
	case d%day == 0:
		return strconv.Itoa(int(d/day)) + "d"
	default:
		return d.String()
	}
}

// Set implements pflag.Value.
func (a *age) Set(text string) error {
	d, err := time.ParseDuration(text)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		var n float64
		n, err = strconv.ParseFloat(days, 64)
		d = time.Duration(min(n, 2*float64(maxAge/day)) * float64(day))
	}
	if err != nil || !(d > 0 && d <= maxAge) {
		return errors.New("give a number of days or hours, such as 30d or 12h")
	}
	*a = age(d)
	return nil
}

// Type implements pflag.Value. It returns the placeholder that the help text shows for the value.
func (*age) Type() string { return "time" }

// Age returns a flag value that parses a number of days, such as 30d, or a Go duration, and stores the result in d.
func Age(d *time.Duration) pflag.Value { return (*age)(d) }
