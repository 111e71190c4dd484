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

// Options is the interface that the settings of every data format implement.
type Options interface {
	// Reader returns the functions that read data with these settings.
	Reader() Reader
}

// Reader holds the functions that a data format implements. The option types are public API, so they keep these
// functions unexported and return them in a Reader.
type Reader struct {
	// Fit learns the preprocessing from the training split, and sets m.Planes, m.Input and m.Fit. It reads only as much
	// data as that requires. If it encodes all records along the way, it returns their table, and otherwise nil.
	Fit func(ctx context.Context, env *Env, s Split, m *shard.Manifest) (*Table, error)
	// Planes returns the columns in which a record is stored, given the inputs and the preprocessing that an earlier
	// call of Fit has set in m. If labelled is false, it omits the target columns. It returns an error if m does not
	// match the options.
	Planes func(m *shard.Manifest, labelled bool) ([]shard.Plane, error)
	// Load encodes the records of a split with the preprocessing in m, and returns them as a table that allows random
	// access.
	Load func(ctx context.Context, env *Env, s Split, m *shard.Manifest) (*Table, error)
	// Each encodes the records of a split with the preprocessing in m, and calls f for each record in order. An invalid
	// record does not stop the iteration. If f returns an error, Each stops and returns it.
	Each func(ctx context.Context, env *Env, s Split, m *shard.Manifest, f func(*Record) error) error
	// Values returns an encoder for records that are given as Go values, which uses the preprocessing in m. The columns
	// of an encoded record are valid until the next record is encoded.
	Values func(m *shard.Manifest) (ValueEncoder, error)

	Hooks
}

// ValueEncoder starts a new stream of records and returns the function that encodes them. Earlier streams do not affect
// that function. The iterator argument yields the whole stream, so that the encoder can detect properties of entire
// columns, such as the order of day and month in dates.
type ValueEncoder func(ctx context.Context, records iter.Seq[any]) EncodeValue

// EncodeValue encodes a Go value as a record with columns and warnings.
type EncodeValue func(record any) (Record, error)

// Format describes one data format. Entry is the schema of its job fields, and Decode converts the values of those
// fields to Options.
type Format struct {
	nn.Entry
	Decode func(a nn.Args, bad Reporter) Options
}

// Reporter records a validation error for a job field. The field's path is relative to the job's data section.
type Reporter func(field, format string, args ...any)

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// Bound returns a pointer to v, for use as the minimum or maximum of an nn.Field.
func Bound(v float64) *float64 { return &v }

// EncodingField returns the schema of the job field data.encoding, which formats that read text files accept.
func EncodingField() nn.Field {
	return nn.Field{Name: "encoding", Type: nn.TypeText, Summary: "the character encoding, such as windows-1250. lockstep detects utf-8, utf-16 " +
		"and windows-1252 automatically"}
}

// RulesField returns the schema of the job field data.rules.
func RulesField() nn.Field {
	return nn.Field{Name: "rules", Type: nn.TypeInteger, Min: Bound(float64(rules.First)), Max: Bound(float64(rules.Newest)),
		Summary: "the version of lockstep's parsing rules, which lets a model keep reading files as it did in training. You normally leave this " +
			"out. A new job gets 5, or 6 to 8 if its JSON files or chats need the newer rules, and a job that continues a model inherits that model's " +
			"value"}
}

// CheckEncoding checks that name is a known text encoding, and passes an error to the Reporter if it is not. An empty
// name is valid.
func CheckEncoding(name string, bad Reporter) {
	if name == "" {
		return
	}
	if err := textfile.CheckEncoding(name); err != nil {
		bad("encoding", "%v", err)
	}
}
