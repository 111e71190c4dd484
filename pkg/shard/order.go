package shard

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// This file holds the methods that configure the sampler of a training set. Call them before the sampler is first used.

// KeepLanes keeps each record in the lane (the fixed slice of the global batch) that it has in the first epoch. Later
// epochs shuffle only within each lane: they permute the lane's windows of records, and the records within each window.
func (d *Sampler) KeepLanes() { d.sticky, d.orders = true, make([]laneOrder, d.lanes) }

// SetEpochs configures which records make up an epoch.
//
// The argument draws divides the records into that many consecutive parts of equal size. The epochs use these parts in
// rotation, so epoch e uses only part e mod draws.
//
// If inOrder is set, nothing is shuffled, so step s begins at record s times the global batch size. If dropLast is set,
// each epoch omits its last step when that step's batch is not full.
func (d *Sampler) SetEpochs(draws int, inOrder, dropLast bool) error {
	all := d.Records()
	if draws < 1 || all%int64(draws) != 0 {
		return fmt.Errorf("draws is %d, but the %d training records cannot be divided into that many epochs of equal size; set draws "+
			"to the number of epochs that the data contain", draws, all)
	}
	records := all / int64(draws)
	if dropLast && records < int64(d.batch) {
		return fmt.Errorf("dropping the last incomplete batch leaves no training steps, because an epoch has only %d records and the batch size is %d; lower global_batch, or use %s",
			records, d.batch, remedy.Set("drop_last", false))
	}
	d.draws, d.records, d.dropLast = draws, records, dropLast
	d.shuffle, d.ordered = !inOrder, inOrder
	return nil
}

// SetFed configures the sampler for a job whose batches are not in the manifest, because its client sends them during
// training. Every epoch gets the given number of full steps. The sampler can then report only batch sizes and counts,
// not shards.
func (d *Sampler) SetFed(steps int) {
	d.records = int64(steps) * int64(d.batch)
	d.shuffle, d.ordered = false, true
}

// StartAt offsets the sampler for a job that continues the training of another job. The sampler's epoch 0, step 0 then
// returns the records of the given epoch and step. Every epoch omits the steps that precede the given step. Call
// StartAt after the other configuration methods.
func (d *Sampler) StartAt(epoch, step int) error {
	if steps := d.StepsPerEpoch(); epoch < 0 || step < 0 || step >= steps {
		return fmt.Errorf("there is no step %d of epoch %d, because an epoch has the steps 0 to %d", step, epoch, steps-1)
	}
	d.firstEpoch, d.firstStep = epoch, step
	return nil
}

// Start returns the epoch and step that were passed to StartAt, or zeros if StartAt was not called.
func (d *Sampler) Start() (epoch, step int) { return d.firstEpoch, d.firstStep }

// EpochRecords returns the number of records that an epoch uses.
func (d *Sampler) EpochRecords() int64 {
	records := d.records - int64(d.firstStep)*int64(d.batch)
	if d.dropLast {
		return records - records%int64(d.batch)
	}
	return records
}

// drawStart returns the number of the first record that an epoch may use. It is 0 unless SetEpochs has divided the
// records into several parts (draws).
func (d *Sampler) drawStart(epoch int) int64 { return int64(epoch%d.draws) * d.records }

// orderedShardsLocked returns the shards that a step needs if the sampler returns the records in their stored order;
// see WindowShards. All lanes then read from the same shards, so the result does not depend on the lane.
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
