package display

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/phrase"
)

type argumentsKey struct{}

var (
	adjustHint = regexp.MustCompile(regexp.QuoteMeta(phrase.RepeatWith) + "`--machines [0-9]+ --adjust`")
	plainWord  = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
)

// WithArguments returns a context that has the arguments of the running command, for [SpellOut].
func WithArguments(ctx context.Context, args []string) context.Context {
	return context.WithValue(ctx, argumentsKey{}, args)
}

// SpellOut replaces a job's hint to add --adjust by the whole command, quoted for a shell. Outside a command it changes nothing.
func SpellOut(ctx context.Context, note string) string {
	args, ok := ctx.Value(argumentsKey{}).([]string)
	if !ok {
		return note
	}
	words := slices.Concat([]string{"lockstep"}, args, []string{"--"})
	words = slices.Insert(words, slices.Index(words, "--"), "--adjust")[:len(words)]
	for i, w := range words {
		if !plainWord.MatchString(w) {
			words[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return adjustHint.ReplaceAllLiteralString(note, "run `"+strings.Join(words, " ")+"`")
}
