package dataset

import (
	"context"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options are the settings of one format.
type Options interface {
	// Reader returns the functions that read data with these settings.
	Reader() formatReader
}

// formatReader is what a kind of data implements. The released types of options keep these functions
// unexported, and hand them out here.
type formatReader struct {
	// fit reads the training split as far as it must and sets the columns, the
	// input and the fit of m. It also returns the split's table if it has made it
	// on the way, or nil.
	fit func(ctx context.Context, env *env, s split, m *shard.Manifest) (*splitTable, error)
	// planes returns the columns that fit made for the input and the fit of m, only that of
	// the inputs if the records have no targets. It is an error if m is not of such options.
	planes func(m *shard.Manifest, labelled bool) ([]shard.Plane, error)
	// load makes the records of a split readable at random, encoded as m says.
	load func(ctx context.Context, env *env, s split, m *shard.Manifest) (*splitTable, error)
	// each calls f with the records of a split, encoded as m says, in their order. A bad
	// record does not end the pass; an error of f does, and is returned.
	each func(ctx context.Context, env *env, s split, m *shard.Manifest, f func(*Record) error) error
	// values returns a function that encodes a record given as a Go value, as m says. Its
	// columns hold until the next call.
	values func(m *shard.Manifest) (valueEncoder, error)
}

// valueEncoder begins a stream, on which earlier ones have no effect, and returns its encodeValue.
type valueEncoder func(context.Context) encodeValue

// encodeValue encodes a Go value as a record with columns and warnings.
type encodeValue func(record any) (Record, error)

// format is one line of the table of formats: what a job can say about it, and
// how that becomes its Options.
type format struct {
	nn.Entry
	decode func(a nn.Args, bad reporter) Options
}

// reporter notes that a field, given by its path within the section, is wrong.
type reporter func(field, format string, args ...any)

// sortedKeys returns the keys of m in ascending order.
func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// bound returns a bound of a field.
func bound(v float64) *float64 { return &v }

// encodingField returns the field of the formats that read text.
func encodingField() nn.Field {
	return nn.Field{Name: "encoding", Type: nn.TypeText, Summary: "the character encoding, such as windows-1250; utf-8, utf-16 and windows-1252 are detected"}
}

func checkEncoding(name string, bad reporter) {
	if name == "" {
		return
	}
	if err := textfile.CheckEncoding(name); err != nil {
		bad("encoding", "%v", err)
	}
}
