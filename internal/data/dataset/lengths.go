package dataset

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tokens returns, for each lane, the total number of tokens in the variable-length inputs of that lane's records in the
// given step. It reads only the records' lengths. The result is valid until the next call.
func (r *BatchReader) Tokens(epoch, step int) ([]float64, error) {
	r.feed.epoch, r.feed.step = epoch, step
	return r.feed.countTokens()
}

// countTokens returns the number of tokens of each lane in the current step (f.epoch, f.step). It implements
// [BatchReader.Tokens].
func (f *feed) countTokens() ([]float64, error) {
	f.tokens, f.expected.allLanes = f.tokens[:0], true
	f.followWindows()
	for lane := range f.sampler.Lanes() {
		f.ids = f.sampler.MicroBatch(f.ids, f.epoch, f.step, lane)
		var sum int64
		for _, id := range f.ids {
			n, err := f.reader.tokens(id)
			if err != nil {
				return nil, fmt.Errorf("epoch %d step %d: %w", f.epoch+1, f.step+1, core.Public(err))
			}
			sum += n
		}
		f.tokens = append(f.tokens, float64(sum))
	}
	return f.tokens, nil
}

// tokens returns the number of tokens in a record's inputs of variable length.
func (r *reader) tokens(id int64) (n int64, err error) {
	t, at, err := r.cursor.Find(r.ctx, id)
	if err != nil {
		return 0, err
	}
	for i, p := range r.set.m.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			bytes, err := t.Columns[i].Length(r.scratch, at)
			if err != nil {
				return 0, err
			}
			n += bytes / int64(p.Type.Size())
		}
	}
	return n, nil
}
