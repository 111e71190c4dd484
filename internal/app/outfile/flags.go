package outfile

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

type flagsKey struct{}

// WithFlags returns a context in which Guard knows the files that the flags of a command name, apart from its
// job, model and records. They include the certificate of a user who has joined a cluster.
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

// OfFlag returns the input that WithFlags finds in a flag, or nil.
func OfFlag(f *pflag.Flag) Input {
	switch f.Name {
	case "config", "tls-ca", "tls-cert", "tls-key", "token", "page-token", "search", "classes", "qrels", "continue-from":
		return Files("--"+f.Name, f.Value.String())
	case "corpus":
		return Files("--corpus", matches(f.Value.String(), "corpus.jsonl", "queries.jsonl", "qrels/*.tsv")...)
	case "retriever":
		return func(ctx context.Context, out existing) string {
			out.Successor = false // no model is made from it
			return Model(f.Value.String())(ctx, out)
		}
	}
	return nil
}
