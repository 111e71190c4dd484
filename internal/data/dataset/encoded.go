package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

// Encoded returns a Stream over records that are already encoded. The records must be unlabelled, and must have been
// copied with Record.Clone. They may come from any Stream that encodes for the same model as v does.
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

// Tokens returns the total number of tokens in the variable-length inputs of r. The record must not have an error.
func (s *Stream) Tokens(r *Record) (n int) {
	for i, p := range s.m.Planes {
		if p.Variable {
			n += len(core.DataOf(r).Planes[i]) / p.Type.Size() / positionSize(s.m, p)
		}
	}
	return n
}
