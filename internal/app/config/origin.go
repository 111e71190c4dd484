package config

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/pflag"
)

// Source is a kind of place from which a flag gets its value.
type Source string

// The sources. A flag that has its default has none, "".
const (
	CommandLine Source = "command line"
	Environment Source = "environment"
	File        Source = "file"
)

// Origin says where the value of a flag comes from.
type Origin struct {
	Source Source
	// Name is the flag, the variable, or the key with its position, for messages.
	Name string
	// Borrowed means that a flag for which Rename was called has the value of its plain name, which may be
	// meant for other commands.
	Borrowed bool
}

// originKey is the annotation that holds an Origin.
const originKey = "lockstep-origin"

func note(f *pflag.Flag, o Origin) {
	if a, ok := f.Value.(alias); ok {
		note(a.of, o)
	}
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

// OnCommandLine reports whether the command line has set a flag, not the environment or a file.
func OnCommandLine(flags *pflag.FlagSet, name string) bool {
	return OriginOf(flags.Lookup(name)).Source == CommandLine
}

// Refuse returns an error that names a flag if the command line has set it. A variable or a key of a file
// may be meant for other commands: Refuse drops its value, with a warning.
func Refuse(f *pflag.Flag, why string, warn io.Writer) error {
	o := OriginOf(f)
	if o.Source == CommandLine {
		return fmt.Errorf("%s does not apply: %s", o.Name, why)
	}
	if o.Source != "" {
		fmt.Fprintf(warn, "lockstep: warning: %s does not apply: %s\n", o.Name, why)
		_ = f.Value.Set(f.DefValue) // lists do not take their default, but count as unset
		f.Changed = false
		delete(f.Annotations, originKey)
	}
	return nil
}
