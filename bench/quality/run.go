//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

// The test bed runs in slow motion, and its links are slowed to match. Only the training steps use all cores of a real
// machine. A run therefore changes the slowdown between its phases, so that serial code is not treated as if it were
// parallel:
//
//	| submit | start, as on one core | steps, as on all cores | delivery, as on one core |
//	  none    ^ queued                ^ every worker computes  ^ every worker has committed the last step

// transferredFraction is the fraction of a pretrained model after which its upload or download counts as complete. A few
// bytes travel before the polling begins.
const transferredFraction = 0.98

// pollEvery is the interval at which a run reads the counters and the audit logs.
const pollEvery = 10 * time.Millisecond

// run holds the timestamps and counters of one short job on the emulated cluster.
type run struct {
	submitted, queued, computing, committed, succeeded time.Time
	// These are the times at which the coordinator had received and had sent the pretrained model, whose size is
	// modelBytes.
	uploaded, downloaded time.Time
	modelBytes           float64

	// sent[w][n] is the number of bytes that worker w had sent when it committed step n, or 0 if polling missed that
	// step.
	sent   [][]float64
	sha256 string
}

// timeLockstep runs the shortened job with lockstep on the emulated cluster, and stores the measurements in t.
func (s *sample) timeLockstep(ctx context.Context, b *bed, program string, t *timing) error {
	d, err := startDaemons(ctx, b, program)
	if err == nil {
		err = b.slowLinks(1)
	}
	if err != nil {
		return err
	}
	r := &run{}
	if r.modelBytes, err = modelBytes(s.short); err != nil {
		return err
	}

	id, err := r.submit(ctx, d, s)
	if err = errors.Join(err, b.throttle()); err != nil {
		return err
	}
	if err := r.watch(ctx, d, id, s); err != nil {
		return err
	}
	if _, err := d.Call(ctx, "trace", id, "--out", b.path("trace.json")); err != nil {
		return err
	}
	text, err := os.ReadFile(b.path("trace.json"))
	if err != nil {
		return err
	}
	tr, err := readTrace(text)
	if err != nil {
		return err
	}
	if err := r.measure(tr, s, b.dilation(1), t); err != nil || t.Program != localEnds {
		return err
	}

	// These are the parts from which the start and delivery on a cluster are extrapolated.
	t.Submit, t.ModelBytes = r.queued.Sub(r.submitted).Seconds(), r.modelBytes
	t.Start -= t.Submit
	t.Upload = r.uploaded.Sub(r.submitted).Seconds()
	t.Download = max(r.downloaded.Sub(r.queued).Seconds(), 0)
	return nil
}

// submit submits the job and returns its id. It records when the upload was complete, and when the job was queued. The
// client runs on the coordinator's machine, so the upload shows in the traffic within that host.
func (r *run) submit(ctx context.Context, d *bedCluster, s *sample) (id string, err error) {
	submitting, ended := context.WithCancel(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer ended()

	r.submitted = time.Now()
	polling.Go(func() {
		for ; submitting.Err() == nil; time.Sleep(pollEvery) {
			// If the counter cannot be read, the coordinator has died, and the submission fails anyway.
			if bytes, _ := netns.Local(d.PIDs[d.workers()]); bytes >= transferredFraction*r.modelBytes {
				break
			}
		}
		r.uploaded = time.Now()
	})
	id, err = d.submit(ctx, s.short)
	r.queued = time.Now()
	return id, err
}

// watch waits until the job ends, and meanwhile records the times of its phases.
func (r *run) watch(ctx context.Context, d *bedCluster, job string, s *sample) error {
	watching, ended := context.WithCancel(ctx)
	polled := make(chan error)
	go func() { polled <- r.poll(watching, d, s.short.Spec.Steps, s.cores) }()
	sha256, err := d.Await(ctx, job)
	r.sha256, r.succeeded = sha256, time.Now()
	ended()
	return errors.Join(err, <-polled)
}

// poll follows the workers' audit logs until every worker has committed the given number of steps. It sets the link
// speed for the training phase when the steps begin, and changes it back when they end.
func (r *run) poll(ctx context.Context, d *bedCluster, steps, cores int) (err error) {
	sizes, done := make([]int64, d.workers()), make([]int, d.workers())
	for range sizes {
		r.sent = append(r.sent, make([]float64, steps+1))
	}
	coordinator := d.PIDs[d.workers()]
	before, _, err := netns.Counters(coordinator)
	for last := false; err == nil && !last; time.Sleep(pollEvery) {
		last = ctx.Err() != nil
		// If the counter cannot be read, it counts as 0, and the coordinator's death fails the run anyway.
		if sent, _, _ := netns.Counters(coordinator); r.downloaded.IsZero() && sent-before >= transferredFraction*r.modelBytes {
			r.downloaded = time.Now()
		}

		computing, committed := true, true
		for w := range sizes {
			if info, missing := os.Stat(d.audit(w)); missing == nil && info.Size() > sizes[w] {
				text, _ := os.ReadFile(d.audit(w)) // Ignore the error: Stat has just found the file.
				if n := min(bytes.Count(text, []byte(`"committed"`)), steps); n > done[w] {
					done[w] = n
					r.sent[w][n], err = netns.Sent(d.PIDs[w])
				}
				sizes[w] = info.Size()
			}
			computing, committed = computing && sizes[w] > 0, committed && done[w] == steps
		}
		if computing && r.computing.IsZero() {
			r.computing, err = time.Now(), errors.Join(err, d.slowLinks(cores))
		}
		if committed {
			r.committed = time.Now()
			return errors.Join(err, d.slowLinks(1))
		}
	}
	return errors.Join(err, fmt.Errorf("the workers have committed %v of %d steps", done, steps))
}

// measure converts the run's times to those of the real machines, and stores them in t. oneCore is the test bed's
// slowdown relative to one real core, which applies to the job's startup and the delivery of its model.
func (r *run) measure(tr trace, s *sample, oneCore float64, t *timing) error {
	allCores := oneCore * float64(s.cores)
	var steps, waiting, sent []float64
	var computing [][]float64
	for n := max(s.warmUp, tr.oldest) + 1; n <= len(s.work); n++ {
		step, unit := tr.steps[n], allCores*s.work[n-1]
		if step.discarded > 0 {
			continue
		}
		steps, waiting = append(steps, step.all/unit), append(waiting, step.waiting/unit)
		computing = append(computing, tr.computing[n])
		for _, w := range r.sent {
			if w[n-1] > 0 && w[n] > 0 {
				sent = append(sent, w[n]-w[n-1])
			}
		}
	}
	if len(steps) == 0 && len(s.work) > 1 || tr.workers != t.Workers || r.sha256 == "" {
		return fmt.Errorf("the trace has %d steady steps of %d workers, and the model the hash %q", len(steps), tr.workers, r.sha256)
	}
	t.Step, t.Waiting, t.Bytes, t.SHA256 = bench.Median(steps), bench.Median(waiting), bench.Median(sent), r.sha256
	t.spread = bench.Spread(computing)
	t.Start = r.queued.Sub(r.submitted).Seconds() + max(0, r.computing.Sub(r.queued).Seconds()-tr.firstEvaluation)/oneCore
	t.Delivery = max(0, r.succeeded.Sub(r.committed).Seconds()-tr.lastEvaluation) / oneCore
	return nil
}
