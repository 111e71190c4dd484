package dataset

import (
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// FedReader decodes the batches that a client sends to a job that sets the field "feed". The records of a batch are
// assigned to the lanes (the fixed slices of a global batch) in the same way as with "shuffle: none". FedReader is
// intended only for lockstep's own workers.
type FedReader struct {
	lanes, globalBatch int

	file    batchfile.Reader
	encoder *arrays.Fed
	batcher *batcher
	batch   *nn.Batch
	firsts  []uint32
}

// NewFedReader returns a reader for the batches that a client sends. The argument sample is a manifest that describes
// the layout of their records.
func NewFedReader(data Spec, sample *shard.Manifest, lanes, globalBatch int) (*FedReader, error) {
	options, ok := data.Options.(*arrays.Arrays)
	if !ok {
		return nil, errors.New("dataset: this job cannot receive batches from a data loader, because its data.format is not arrays")
	}
	return &FedReader{lanes: lanes, globalBatch: globalBatch, encoder: arrays.NewFed(options, sample), batcher: newBatcher(sample)}, nil
}

// Read decodes the records of the given lanes for one step. It returns them as a batch that is valid until the next
// call, along with the digest of the step's whole global batch.
//
// Read calls open with the index of each lane's first record in the global batch. open must return the bytes that
// batchfile.CopyLanes writes for those lanes.
func (r *FedReader) Read(lanes []int, epoch, step int, open func(firsts []uint32) (io.Reader, error)) (*nn.Batch, batchfile.Digest, error) {
	position := int64(step) * int64(r.globalBatch)
	r.firsts = r.firsts[:0]
	for _, lane := range lanes {
		r.firsts = append(r.firsts, uint32((lane+r.lanes-int(position%int64(r.lanes)))%r.lanes))
	}

	from, err := open(r.firsts)
	if err == nil {
		err = r.readHeader(from)
	}
	if err != nil {
		return nil, batchfile.Digest{}, err
	}

	r.arrange(lanes, position)
	r.batch.Epoch, r.batch.Step = epoch, step
	return r.batch, r.file.Digest, r.readRecords(from, position)
}

func (r *FedReader) readHeader(from io.Reader) error {
	if err := r.file.ReadHeader(from); err != nil {
		return err
	}
	if r.file.IsEnd() {
		return batchfile.ErrEnd
	}
	if n := r.file.Records; n > r.globalBatch {
		return fmt.Errorf("%w: it has %d records, but global_batch is %d; use %s or more", batchfile.ErrUnfit, n, r.globalBatch, remedy.Set("global_batch", n))
	}

	layout, err := r.file.Arrays()
	if err == nil {
		err = r.encoder.Begin(r.file.Records, layout)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", batchfile.ErrUnfit, err)
	}
	return nil
}

// arrange sets the lanes, the row offsets and the record numbers of r.batch, and allocates the batch if necessary.
// position is the number of the global batch's first record.
func (r *FedReader) arrange(lanes []int, position int64) {
	if r.batch == nil || cap(r.batch.Lanes) < len(lanes) {
		perLane := (r.globalBatch + r.lanes - 1) / r.lanes
		r.batch = r.batcher.newBatch(perLane*len(lanes), len(lanes))
	}

	b := r.batch
	b.Lanes = append(b.Lanes[:0], lanes...)
	b.Rows, b.Records = append(b.Rows[:0], 0), b.Records[:0]
	for _, first := range r.firsts {
		for record := int(first); record < r.file.Records; record += r.lanes {
			b.Records = append(b.Records, position+int64(record))
		}
		b.Rows = append(b.Rows, len(b.Records))
	}
	r.batcher.resize(b, len(b.Records))
}

func (r *FedReader) readRecords(from io.Reader, position int64) error {
	for row, id := range r.batch.Records {
		record, err := r.file.ReadRecord(from)
		if err != nil {
			return err
		}
		planes, err := r.encoder.Encode(record)
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", batchfile.ErrUnfit, id-position+1, err)
		}
		for i, decode := range r.batcher.decodes {
			decode(r.batch, row, planes[i])
		}
	}
	return nil
}
