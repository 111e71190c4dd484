package shard

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// This file has the options of a training set's sampler. Call them before the sampler is used.

// KeepLanes makes each record stay in the lane that it has in the first epoch; each epoch
// shuffles the lane's windows and the records in them.
func (d *Sampler) KeepLanes() { d.sticky, d.orders = true, make([]laneOrder, d.lanes) }

// SetEpochs divides the records into consecutive draws of equal size, of which epoch e uses only number e mod draws.
// inOrder turns shuffling off: step s has the records from s times the global batch on. dropLast leaves out the
// last step of every epoch if its batch is short.
func (d *Sampler) SetEpochs(draws int, inOrder, dropLast bool) error {
	all := d.Records()
	if draws < 1 || all%int64(draws) != 0 {
		return fmt.Errorf("%d draws of equal size cannot have %d training records together; correct the number", draws, all)
	}
	records := all / int64(draws)
	if dropLast && records < int64(d.batch) {
		return fmt.Errorf("dropping the last batch leaves no step, because an epoch has %d records and a batch %d; lower global_batch, or use %s",
			records, d.batch, remedy.Set("drop_last", false))
	}
	d.draws, d.records, d.dropLast = draws, records, dropLast
	d.shuffle, d.ordered = !inOrder, inOrder
	return nil
}

// SetFed gives every epoch a number of full steps, for a job whose batches are not in the manifest. The sampler then
// knows only sizes, and no shards.
func (d *Sampler) SetFed(steps int) {
	d.records = int64(steps) * int64(d.batch)
	d.shuffle, d.ordered = false, true
}

// StartAt makes step 0 of epoch 0 the given step of the given epoch, for a job that continues another. Every epoch
// then lacks the steps before that one. Call it after the other options.
func (d *Sampler) StartAt(epoch, step int) error {
	if steps := d.StepsPerEpoch(); epoch < 0 || step < 0 || step >= steps {
		return fmt.Errorf("there is no step %d of epoch %d, because an epoch has the steps 0 to %d", step, epoch, steps-1)
	}
	d.firstEpoch, d.firstStep = epoch, step
	return nil
}

// Start returns the arguments of StartAt.
func (d *Sampler) Start() (epoch, step int) { return d.firstEpoch, d.firstStep }

// EpochRecords returns the number of records that an epoch uses.
func (d *Sampler) EpochRecords() int64 {
	records := d.records - int64(d.firstStep)*int64(d.batch)
	if d.dropLast {
		return records - records%int64(d.batch)
	}
	return records
}

// drawStart returns the first record of an epoch's draw.
func (d *Sampler) drawStart(epoch int) int64 { return int64(epoch%d.draws) * d.records }

// orderedShardsLocked is WindowShards for records in order, where all lanes share the windows of the stream.
func (d *Sampler) orderedShardsLocked(epoch, step int) (shards []int, until int) {
	lo, hi := d.positions(step)
	window := d.unshuffledWindow
	s, end := d.streamLocked(epoch), min((hi+window-1)/window*window, d.records)
	shards = append(shards, s.order[s.find(lo-lo%window):s.find(end-1)+1]...)
	if end == d.records {
		return shards, d.StepsPerEpoch()
	}
	return shards, int(end/int64(d.batch)) - d.firstStep
}
