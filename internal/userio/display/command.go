package display

import (
	"context"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

type adjustKey struct{}

// WithArguments stores the program's command line in a context. [SpellOut] uses it to suggest the same command with the
// flag --adjust added, quoted for a shell.
func WithArguments(ctx context.Context, args []string) context.Context {
	words := slices.Concat([]string{"lockstep"}, args, []string{"--"})
	words = slices.Insert(words, slices.Index(words, "--"), "--adjust")[:len(words)]
	for i, w := range words {
		words[i] = remedy.ShellWord(w)
	}
	ctx = context.WithValue(ctx, argumentsKey{}, args)
	return context.WithValue(ctx, adjustKey{}, "run `"+strings.Join(words, " ")+"`")
}

type argumentsKey struct{}

// Arguments returns the command line that [WithArguments] has stored, or nil.
func Arguments(ctx context.Context) []string {
	args, _ := ctx.Value(argumentsKey{}).([]string)
	return args
}

// ForPython returns a context for a command that the Python package has started. In that context [SpellOut] suggests
// the Python argument adjust=True instead of a command line.
func ForPython(ctx context.Context) context.Context {
	return context.WithValue(ctx, adjustKey{}, "add `adjust=True` to the call")
}

// SpellOut makes a note about a job specific to the running command. Some notes advise adding --adjust, which lets the
// planner change the job's settings. SpellOut replaces that advice with exactly what the user must type. It returns the
// note unchanged unless the context comes from [WithArguments] or [ForPython].
func SpellOut(ctx context.Context, note string) string {
	advice, ok := ctx.Value(adjustKey{}).(string)
	if !ok {
		return note
	}
	return remedy.SpellAdjust(note, advice)
}
