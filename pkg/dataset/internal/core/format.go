package core

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options are the settings of one format.
type Options interface {
	// Reader returns the functions that read data with these settings.
	Reader() Reader
}

// Reader is what a kind of data implements. The released types of options keep these functions
// unexported, and hand them out here.
type Reader struct {
	// Fit reads the training split as far as it must and sets the columns, the
	// input and the fit of m. It also returns the split's table if it has made it
	// on the way, or nil.
	Fit func(ctx context.Context, env *Env, s Split, m *shard.Manifest) (*Table, error)
	// Planes returns the columns that Fit made for the input and the fit of m, only that of
	// the inputs if the records have no targets. It is an error if m is not of such options.
	Planes func(m *shard.Manifest, labelled bool) ([]shard.Plane, error)
	// Load makes the records of a split readable at random, encoded as m says.
	Load func(ctx context.Context, env *Env, s Split, m *shard.Manifest) (*Table, error)
	// Each calls f with the records of a split, encoded as m says, in their order. A bad
	// record does not end the pass; an error of f does, and is returned.
	Each func(ctx context.Context, env *Env, s Split, m *shard.Manifest, f func(*Record) error) error
	// Values returns a function that encodes a record given as a Go value, as m says. Its
	// columns hold until the next call.
	Values func(m *shard.Manifest) (ValueEncoder, error)

	Hooks
}

// ValueEncoder begins a stream, on which earlier ones have no effect, and returns its EncodeValue.
// records are all of the stream, for properties of whole columns, such as the order of dates.
type ValueEncoder func(ctx context.Context, records iter.Seq[any]) EncodeValue

// EncodeValue encodes a Go value as a record with columns and warnings.
type EncodeValue func(record any) (Record, error)

// Format is one line of the table of formats: what a job can say about it, and
// how that becomes its Options.
type Format struct {
	nn.Entry
	Decode func(a nn.Args, bad Reporter) Options
}

// Reporter notes that a field, given by its path within the section, is wrong.
type Reporter func(field, format string, args ...any)

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// Bound returns a bound of a field.
func Bound(v float64) *float64 { return &v }

// EncodingField returns the field of the formats that read text.
func EncodingField() nn.Field {
	return nn.Field{Name: "encoding", Type: nn.TypeText, Summary: "the character encoding, such as windows-1250; utf-8, utf-16 and windows-1252 are detected"}
}

// RulesField returns the field data.rules.
func RulesField() nn.Field {
	return nn.Field{Name: "rules", Type: nn.TypeInteger, Min: Bound(float64(rules.First)), Max: Bound(float64(rules.Newest)),
		Summary: "version of the rules for reading; by default 5, or that of the model that is used or continued. 1 reads as release 0.3 did, 2 as 0.4, 3 as 0.5, 4 as 0.6, 5 as 0.7. An automatic job gets 6 if that gives its JSON files other columns, and a new job 7 if that reads its chats differently"}
}

// CheckEncoding reports the name of a text encoding that is not known.
func CheckEncoding(name string, bad Reporter) {
	if name == "" {
		return
	}
	if err := textfile.CheckEncoding(name); err != nil {
		bad("encoding", "%v", err)
	}
}
