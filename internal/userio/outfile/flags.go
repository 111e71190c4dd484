package outfile

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

type flagsKey struct{}

// WithFlags returns a context that makes [Guard] also protect the input files given by the command's flags, such as
// --config and --tls-key. These include the saved certificate of a user who has joined a cluster. The job, the model
// and the records are not covered, and must be passed to Guard explicitly.
func WithFlags(ctx context.Context, flags *pflag.FlagSet) context.Context {
	return context.WithValue(ctx, flagsKey{}, Input(func(ctx context.Context, out existing) string {
		var all []Input
		flags.VisitAll(func(f *pflag.Flag) { all = append(all, OfFlag(f)) })
		if dir, err := join.Home("user"); err == nil && flags.Lookup("tls-cert") != nil {
			all = append(all, Files("your identity in the cluster", matches(dir, "*")...))
		}
		return anyOf(all...)(ctx, out)
	}))
}

// OfFlag returns the input files that a flag refers to, or nil if it is not one of the flags that [WithFlags] protects.
func OfFlag(f *pflag.Flag) Input {
	switch f.Name {
	case "config", "tls-ca", "tls-cert", "tls-key", "token", "page-token", "search", "classes", "qrels", "continue-from":
		return Files("--"+f.Name, f.Value.String())
	case "corpus":
		return Files("--corpus", matches(f.Value.String(), "corpus.jsonl", "queries.jsonl", "qrels/*.tsv")...)
	case "retriever":
		return func(ctx context.Context, out existing) string {
			// A model may normally overwrite the model file that it was trained from. No model is trained from the
			// retriever, so that exception does not apply here.
			out.Successor = false
			return Model(f.Value.String())(ctx, out)
		}
	}
	return nil
}
