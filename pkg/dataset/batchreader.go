package dataset

import (
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// BatchReader reads the batches of any lanes and steps, without reading ahead. One goroutine at a
// time may use it.
type BatchReader struct {
	feed  feed
	batch *nn.Batch
	width int // the number of lanes that batch has room for
}

// BatchReader returns a reader of the batches that a Loader with this dealer gives.
func (s *Set) BatchReader(dealer *shard.Dealer) *BatchReader {
	r := &BatchReader{feed: feed{reader: s.newReader(), dealer: dealer}}
	r.feed.varied.spare = make([]float32, s.m.RecordBytes())
	return r
}

// Read returns the batch of some lanes, which must ascend. It is valid until the next call.
func (r *BatchReader) Read(lanes []int, epoch, step int) (*nn.Batch, error) {
	f, set := &r.feed, r.feed.reader.set
	f.lanes, f.epoch, f.step = lanes, epoch, step
	if err := f.check(); err != nil {
		return nil, err
	}
	if r.batch == nil || len(lanes) > r.width {
		r.batch, r.width = f.reader.newBatch(f.dealer.MaxLaneCount()*len(lanes), len(lanes)), len(lanes)
		set.augment.extend(r.batch)
	}
	return r.batch, f.fill(r.batch)
}
