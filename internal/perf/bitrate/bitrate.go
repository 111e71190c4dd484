// Package bitrate parses and formats the bandwidth of a network link as job files and flags write it: a number with a
// unit, such as 100Mbit or 2.5Gbit.
package bitrate

import (
	"fmt"
	"strconv"
	"strings"
)

// Rate is a bandwidth in bits per second. It can be used as a command-line flag, with values such as 1Gbit.
type Rate int64

// String returns the rate with the largest unit that divides it.
func (r Rate) String() string {
	for _, u := range units {
		if r > 0 && int64(r)%u.factor == 0 {
			return strconv.FormatInt(int64(r)/u.factor, 10) + u.name
		}
	}
	return "0"
}

// Type returns the name of the flag's value type for the help text.
func (r *Rate) Type() string { return "rate" }

// Set parses rates such as 1Gbit, 100Mbit or 2.5Gbit.
func (r *Rate) Set(text string) error {
	for _, u := range units {
		digits, ok := strings.CutSuffix(text, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseFloat(digits, 64)
		if bits := n * float64(u.factor); err == nil && bits >= 1 && bits <= 1e15 {
			*r = Rate(bits)
			return nil
		}
		break
	}
	return fmt.Errorf("%q is not a rate: expected a number of bits per second with a unit, such as 1Gbit or 100Mbit", text)
}

var units = []struct {
	name   string
	factor int64
}{{"Gbit", 1e9}, {"Mbit", 1e6}, {"kbit", 1e3}, {"bit", 1}}
