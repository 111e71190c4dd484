package config

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/pflag"
)

// Source identifies where a flag got its value: on the command line, in the environment or in a file.
type Source string

// These are the sources of flag values. A flag that still has its default value has the empty Source.
const (
	CommandLine Source = "command line"
	Environment Source = "environment"
	File        Source = "file"
)

// Origin describes where a flag's value came from.
type Origin struct {
	Source Source
	// Name says in messages where the value was set. It is the name of the flag or of the environment variable, or the
	// key in the configuration file together with its position.
	Name string
	// Borrowed is true if the flag has a separate name for the environment and files (see [Rename]), but its value was
	// found under its original name. Such a value may have been intended for another command.
	Borrowed bool
}

// originKey is the key of the flag annotation that stores the flag's Origin.
const originKey = "lockstep-origin"

// recordOrigin records where a flag's value came from.
func recordOrigin(f *pflag.Flag, o Origin) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[originKey] = []string{string(o.Source), o.Name, strconv.FormatBool(o.Borrowed)}
}

// OriginOf returns the origin of a flag's value.
func OriginOf(f *pflag.Flag) Origin {
	if a := f.Annotations[originKey]; a != nil {
		return Origin{Source(a[0]), a[1], a[2] == "true"}
	}
	return Origin{}
}

// OnCommandLine reports whether a flag was set on the command line, as opposed to the environment or a configuration
// file.
func OnCommandLine(flags *pflag.FlagSet, name string) bool {
	return OriginOf(flags.Lookup(name)).Source == CommandLine
}

// Refuse rejects a flag that does not apply in the current situation. If the flag was given on the command line, Refuse
// returns an error. A value from the environment or a configuration file may be intended for other commands, so Refuse
// only prints a warning and resets the flag.
func Refuse(f *pflag.Flag, why string, warn io.Writer) error {
	o := OriginOf(f)
	if o.Source == CommandLine {
		return fmt.Errorf("%s does not apply: %s", o.Name, why)
	}
	if o.Source != "" {
		fmt.Fprintf(warn, "lockstep: warning: %s does not apply: %s\n", o.Name, why)
		// This does not restore the default of a list flag, but the flag still counts as unset afterwards.
		_ = f.Value.Set(f.DefValue)
		f.Changed = false
		delete(f.Annotations, originKey)
	}
	return nil
}
