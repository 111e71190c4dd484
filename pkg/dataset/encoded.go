package dataset

import (
	"context"
	"slices"
)

// ImageFile is the content of an image file, as a record of Values. It is decoded as the training
// images were.
type ImageFile []byte

// Clone returns a copy of a record that stays valid after its Stream has moved on.
func (r *Record) Clone() *Record {
	c := *r
	c.Kept, c.Warnings, c.planes = slices.Clone(r.Kept), slices.Clone(r.Warnings), slices.Clone(r.planes)
	for i, column := range c.planes {
		c.planes[i] = slices.Clone(column)
	}
	return &c
}

// Encoded returns a Stream of records that are encoded already: clones of new records from any
// streams for the model of v.
func (v *Values) Encoded(records []*Record) *Stream {
	return newStream(v.m, func(_ context.Context, _ []string, f func(*Record) error) error {
		for _, r := range records {
			if err := f(r); err != nil {
				return err
			}
		}
		return nil
	})
}

// Tokens returns the number of tokens in the inputs of variable length of a record without an error.
func (s *Stream) Tokens(r *Record) (n int) {
	for i, p := range s.m.Planes {
		if p.Variable {
			n += len(r.planes[i]) / p.Type.Size() / positionSize(s.m, p)
		}
	}
	return n
}
