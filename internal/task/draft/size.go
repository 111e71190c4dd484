package draft

import (
	"cmp"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// sizer chooses the batch size and the number of lanes (slices of the batch) for one job.
type sizer struct {
	Sizing
	records int
	// epochs is the training length that is assumed when choosing the batch size, unless the job specifies its epochs.
	epochs float64
	// steps returns the default number of training steps for a batch size and a number of training records.
	steps func(Size, int) int

	maxLanes int
}

// named holds the settings that the user has specified explicitly, and that affect the choice of the batch size and the
// number of lanes (slices of the batch). A field is 0 if the job does not specify it.
type named struct {
	batch, lanes, epochs int
	workers              job.Workers
}

// setSize sets the defaults for global_batch and lanes, so that they contradict none of the limits in the job's workers
// section.
func (d *Draft) setSize(s sizer) Size {
	s.maxLanes = d.laneLimit(s.Sizing)
	if TrainsBatchNorm(d.Spec) {
		s.MaxBatch = s.Batch // Do not grow the batch: with batch_norm, a single worker would need memory for all of it.
	}
	n := named{batch: d.GlobalBatch, epochs: d.Epochs}
	if d.Has("lanes") {
		n.lanes = d.Lanes
	}
	unlimited := s.choose(n)
	n.workers = d.Workers
	size := s.choose(n)

	d.Set("global_batch", size.Batch)
	d.Set("lanes", size.Lanes)
	if n.lanes == 0 && d.Has("workers.max") && d.Workers.Max > size.Lanes && !d.NeedsPlan() {
		d.Replace("workers.max", size.Lanes)
		d.Because("workers.max", "every worker needs a lane")
	}

	d.Because("global_batch", "for %d training records: %d, or up to %d if that leaves %d steps", s.records, s.Batch, s.MaxBatch, s.EnoughSteps)
	if s.MaxBatch <= s.Batch {
		d.Because("global_batch", "for %d training records: usually %d", s.records, s.Batch)
	}
	if size.Batch > size.Usual {
		d.Because("global_batch", "%d, widened for the %d lanes", size.Usual, size.Lanes)
	}
	d.Because("lanes", "the batch in parts of %d, for at most as many workers", (size.Batch+size.Lanes-1)/size.Lanes)
	if size.Lanes != unlimited.Lanes {
		d.noteLimits(size, unlimited)
	}
	return size
}

// noteLimits tells the user how workers.min or workers.records has changed the default batch size and number of lanes
// (slices of the batch). The second argument is the size that the job would have without those limits.
func (d *Draft) noteLimits(s, unlimited Size) {
	cause := "workers.records"
	if s.Lanes == d.Workers.Min {
		cause = "workers.min"
	}
	d.Because("lanes", "%s needs them", cause)

	note := fmt.Sprintf("%s raises lanes from %d to %d", cause, unlimited.Lanes, s.Lanes)
	if s.Batch == unlimited.Batch {
		d.Note(note + ", which changes the model's hash")
		return
	}
	note += fmt.Sprintf(", and global_batch from %d to %d, which also changes the defaults of lr and epochs", unlimited.Batch, s.Batch)
	if s.Lanes <= unlimited.Batch {
		note += "; " + remedy.Set("global_batch", unlimited.Batch) + " keeps the earlier values"
	}
	d.Note(note)
}

// choose returns the batch size and the number of lanes (slices of the batch) for a job. A setting that the user
// specified is treated as unspecified if it equals the default that the job would get anyway. Restating a default
// therefore changes nothing else.
func (s sizer) choose(n named) Size {
	for _, batch := range []int{0, n.batch} {
		for _, lanes := range []int{0, n.lanes} {
			for _, epochs := range []int{0, n.epochs} {
				got := s.size(named{batch, lanes, epochs, n.workers})
				sameLength := epochs == n.epochs || s.steps(got, s.records) == n.epochs*got.stepsPerEpoch(s.records)
				if sameLength && (batch == n.batch || got.Batch == n.batch) && (lanes == n.lanes || got.Lanes == n.lanes) {
					return got
				}
			}
		}
	}
	return s.size(n)
}

// size computes the batch size, the number of lanes (slices of the batch) and the learning rate factor. It combines the
// rules for this kind of job (Sizing) with the user's settings.
func (s sizer) size(n named) Size {
	epochs := cmp.Or(float64(n.epochs), s.epochs)
	batch := max(min(RoundBatch(int(epochs*float64(s.records))/s.EnoughSteps), s.MaxBatch), s.Batch)
	lane := s.laneRecords(batch, s.records)

	wanted := max(batch/lane, minLanes)
	if n.batch > 0 {
		wanted = max(n.batch/s.laneRecords(n.batch, s.records), min(wanted, 2*minLanes))
	}
	lanes := cmp.Or(n.lanes, max(min(wanted, s.maxLanes), n.workers.Min))

	got := Size{Batch: n.batch, Usual: n.batch, Lanes: lanes, RateFactor: 1}
	switch {
	case n.batch == 0:
		got.Usual = max(min(batch, max(lanes*lane, s.Batch), s.records), min(lanes, wanted))
		got.Batch = widen(got.Usual, lanes, wanted, s.records)
		got.RateFactor = s.rateFactor(got.Batch)
	default:
		got.RateFactor = s.rateFactor(min(n.batch, batch, s.records))
	}

	if n.lanes == 0 {
		got.Lanes = min(lanes, got.Batch)
		if limit := n.workers.Records; limit > 0 {
			got.Lanes = max(got.Lanes, (got.Batch+limit-1)/limit)
		}
	}
	return got
}

func (s Sizing) rateFactor(batch int) float64 {
	return RateFactor("adamw", min(float64(batch)/float64(s.Batch), maxRateGrowth))
}
