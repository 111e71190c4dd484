// Package priority lowers the CPU priority of a process, so that it yields to the other programs on its machine.
//
// It deliberately avoids the operating systems' idle scheduling classes. In those, a busy machine could starve a worker
// indefinitely, which would delay its heartbeats and stall all workers that train the same job.
package priority

import (
	"errors"
	"slices"
)

// Flag is the name of the flag whose value is a Level.
const Flag = "cpu-priority"

// Level is a CPU priority, or "" if the user has chosen none. It implements pflag.Value.
type Level string

// These are the values that the --cpu-priority flag accepts.
const (
	Low    Level = "low"
	Normal Level = "normal"
)

// Set implements pflag.Value.
func (l *Level) Set(text string) error {
	if !slices.Contains([]Level{"", Low, Normal}, Level(text)) {
		return errors.New("expected low or normal")
	}
	*l = Level(text)
	return nil
}

func (l *Level) String() string { return string(*l) }

// Type implements pflag.Value.
func (*Level) Type() string { return "string" }

// Yields reports whether a worker should run at low CPU priority. If the user has not chosen a level, low priority is
// the default for workers that joined with a token.
func (l Level) Yields(joined bool) bool { return l == Low || l == "" && joined }
