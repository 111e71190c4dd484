// Package priority lets a process yield the CPU to the other programs of its machine. It avoids the idle
// classes of the schedulers, in which a busy machine would hold back heartbeats and a whole ring without limit.
package priority

import (
	"errors"
	"slices"
)

// Flag is the name of the flag whose value is a Level.
const Flag = "cpu-priority"

// Level is a CPU priority, or "" if the user has chosen none. It implements pflag.Value.
type Level string

// The levels.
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

// Yields reports whether a worker yields the CPU. By default it does if it has joined with a token.
func (l Level) Yields(joined bool) bool { return l == Low || l == "" && joined }
