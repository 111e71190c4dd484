// Package encoder converts the values that readers parse from files to the numbers of a record. There is one encoder
// for each type of feature:
//
//	type      fitted by       encoder   a value becomes
//	number    NumberFitter    Number    one scaled float32; Quantile and Tails use its rank instead
//	category  CategoryFitter  OneHot    a float32 for each category
//	id        CategoryFitter  Index     one int32; classes are encoded the same way
//	list      ListFitter      MultiHot  a float32 for each tag
//	vector    VectorFitter    Vector    a scaled float32 for each element
//	date      DateFitter      Date      a float32 for each calendar feature
//	text      TextFitter      Text      the int32 ids of a Tokenizer
//	image     FitChannels     Pixels    a scaled float32 for each stored byte (channels, height, width)
//
// A fitter makes one pass over the training values. Its result is plain data in a shard.Fit, from which every worker
// and every later prediction builds the same encoder. Encoders do not depend on any file format.
package encoder

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Value is one parsed field of a table row.
type Value struct {
	Text    string
	Number  float64 // the number, imputed if it is missing; for a date, seconds since 1970
	Missing bool
}

// Fitter learns how to encode a column from its training values.
type Fitter interface {
	// Add adds one training value. It returns ErrTooMany if there are too many distinct values, and another error for
	// an invalid date or vector.
	Add(v Value) error
	// Fit stores the learned encoding in the column c. State that several columns share, such as a vocabulary, is
	// stored in the shard.Fit.
	Fit(c *shard.Column, fit *shard.Fit)
}

// ErrTooMany means that a column has more distinct values than its type allows. The user should give the column another
// type.
var ErrTooMany = errors.New("too many distinct values")

// Encoder encodes the values of a column.
type Encoder interface {
	// Encode appends the little-endian encoding of v to dst.
	Encode(dst []byte, v Value) ([]byte, Result)
}

// New returns the encoder for a column of type number, category, list, vector or date. It includes the missing-value
// indicator if the column has one.
func New(c shard.Column) Encoder {
	var e Encoder = NewNumber(c)
	switch oneHot := (OneHot{NewCategories(c.Categories), c.Other}); {
	case c.Type == "category":
		e = oneHot
	case c.Type == "list":
		e = MultiHot{oneHot, c.Separator}
	case c.Type == "vector":
		e = &Vector{Elements: c.Channels, Middle: (c.Low + c.High) / 2}
	case c.Type == "date":
		e = NewDate(c)
	case c.Tails:
		e = NewTails(c)
	case len(c.Quantiles) > 0:
		e = NewQuantile(c.Quantiles)
	}
	for _, quantiles := range c.Extensions {
		e = extended{e, NewQuantile(quantiles), c.Type == "date"}
	}
	if c.Indicator {
		return indicated{e}
	}
	return e
}

// extended wraps the encoder of a number or a date, and appends one more feature. That feature is the value's rank
// among an additional set of quantiles, which comes from shard.Column.Extensions.
type extended struct {
	Encoder
	rank Quantile
	date bool // true for dates, whose missing values are encoded as 0 instead of being imputed
}

// Encode implements Encoder.
func (e extended) Encode(dst []byte, v Value) ([]byte, Result) {
	dst, r := e.Encoder.Encode(dst, v)
	if v.Missing && e.date {
		return appendZeros(dst, 1), r
	}
	return appendFloat(dst, feature(e.rank.Rank(v.Number))), r
}

// indicated wraps an encoder, and appends a feature that is 1 if the value is missing and 0 otherwise.
type indicated struct{ Encoder }

// Encode implements Encoder.
func (e indicated) Encode(dst []byte, v Value) ([]byte, Result) {
	dst, r := e.Encoder.Encode(dst, v)
	if v.Missing {
		return appendFloat(dst, 1), r
	}
	return appendZeros(dst, 1), r
}

// Result describes an encoded value, for statistics and warnings.
type Result struct {
	// Extreme is the element of a vector that is farthest from Vector.Middle.
	Extreme float64
	// Invalid is true for an unknown category or id, and for a number that overflows. Such a value is encoded as zeros.
	Invalid bool
	// Err describes the problem with an invalid vector.
	Err error
	// Index is the index of a category or id in its column. For a rare category that shares the last feature, it is the
	// number of categories.
	Index int32
	// Tokens holds the token ids of a text, or the indexes of a list's known tags. It is valid until the next call of
	// Encode. Length is the number of a text's tokens before truncation.
	Tokens []int32
	Length int
}

func appendFloat(dst []byte, x float32) []byte {
	return binary.LittleEndian.AppendUint32(dst, math.Float32bits(x))
}

// appendZeros appends n zero values of 4 bytes each.
func appendZeros(dst []byte, n int) []byte {
	end := len(dst)
	dst = slices.Grow(dst, 4*n)[:end+4*n]
	clear(dst[end:])
	return dst
}
