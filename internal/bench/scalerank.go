package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/bench/netem"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop/verify"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// laneCount is the number of lanes (slices of the batch) that each worker computes in the Scale benchmark.
const laneCount = 8

// noGradients is a special gradient type for workers that wait for each other after every step, but exchange nothing.
// Each worker trains its own copy of the network.
const noGradients = "none"

// ScaleRank runs one worker of the Scale benchmark. It uses the real training loop and all-reduce, but on random
// records. It reads commands from in (>), writes replies to out (<), and returns at the end of the input:
//
//	> rank workers model arithmetic threads rate latency gradients localSteps   < address
//	> address0 address1 …                   < ok
//	> steps n                               < wall, CPU, all-reduce and waiting time
//	                                          in seconds, and the bytes sent     (repeated)
//
// With local steps, n is the number of rounds of local steps.
func ScaleRank(ctx context.Context, in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<16)
	if !lines.Scan() {
		return fmt.Errorf("`lockstep bench worker` is an internal command that other benchmarks start; do not run it directly. "+
			"It received no arguments on standard input: %w", errors.Join(lines.Err(), io.ErrUnexpectedEOF))
	}
	r := &scaleRank{out: out}
	if _, err := fmt.Sscan(lines.Text(), &r.rank, &r.workers, &r.model, &r.arithmetic, &r.threads, &r.link.Rate, &r.link.Latency, &r.gradients, &r.localSteps); err != nil {
		return fmt.Errorf("bench worker: cannot parse the arguments %q on standard input: %w", lines.Text(), err)
	}
	err := inRing(ctx, r.rank, transport{Link: r.link}, out, lines, "", func(conn *allreduce.Conn, _ []string) error {
		return r.runCommands(ctx, conn, lines)
	})
	if err != nil {
		return fmt.Errorf("bench worker %d: %w", r.rank, err)
	}
	return nil
}

// scaleRank is one worker of Scale.
type scaleRank struct {
	rank, workers, threads int
	model, arithmetic      string
	gradients              string
	localSteps             int
	link                   netem.Link
	out                    io.Writer
	loop                   *trainloop.Loop
	times                  *timeline.Recorder
}

// runCommands sets up the worker, and trains until the all-reduce has finished tuning itself to the links. It then
// executes the commands from the input.
func (r *scaleRank) runCommands(ctx context.Context, conn *allreduce.Conn, lines *bufio.Scanner) error {
	ring, err := conn.Ring(ringOptions(transport{Link: r.link}, 0))
	if err != nil {
		return err
	}
	eng, err := tensor.New(tensor.Config{Threads: machine.ServeNetwork(r.threads)})
	if err != nil {
		return err
	}
	defer eng.Close()
	if err := r.prepare(eng); err != nil {
		return err
	}
	r.times = timeline.New()
	if r.workers > 1 && r.gradients != noGradients {
		pipeline := overlap.New(ctx, overlap.Timed(ring, r.times, new(atomic.Int32)), r.loop.Learner, r.times, func(err error) error { return err })
		defer pipeline.Close()
		pipeline.AllowStages()
		for r.loop.Join(pipeline, new(verify.Verifier), r.times); !pipeline.Settled(); {
			if _, err := r.loop.Update(r.localSteps); err != nil {
				return err
			}
		}
	}
	fmt.Fprintln(r.out, "ok")
	return r.measure(ctx, ring, lines)
}

// measure reads "steps n" commands. For each one, it trains n steps and replies with the timings.
func (r *scaleRank) measure(ctx context.Context, ring *allreduce.Ring, lines *bufio.Scanner) error {
	together := make([]int32, 1)
	for lines.Scan() {
		var steps int
		if _, err := fmt.Sscanf(lines.Text(), "steps %d", &steps); err != nil {
			return fmt.Errorf("cannot parse the command %q from the benchmark's main process: %w", lines.Text(), err)
		}
		// This small all-reduce is a barrier, so that all ranks start together.
		if err := ring.SumInt32(ctx, together); err != nil {
			return err
		}
		begin, cpu, sent, before := preciseNow(), machine.CPUTime(), ring.Sent(), r.times.Totals().Time
		for range steps {
			_, err := r.loop.Update(r.localSteps)
			if err == nil && r.gradients == noGradients {
				err = ring.SumInt32(ctx, together)
			}
			if err != nil {
				return err
			}
		}
		took, cpu, now := preciseNow().Sub(begin), machine.CPUTime()-cpu, r.times.Totals().Time
		of := func(p timeline.Phase) float64 { return (now[p] - before[p]).Seconds() }
		fmt.Fprintln(r.out, took.Seconds(), cpu.Seconds(), of(timeline.Ring), of(timeline.Waiting), ring.Sent()-sent)
	}
	return lines.Err()
}

// prepare creates the trainer and a random batch for this worker.
func (r *scaleRank) prepare(eng *tensor.Engine) error {
	all := networks()
	i := slices.IndexFunc(all, func(n network) bool { return n.name == r.model })
	if i < 0 {
		return fmt.Errorf("unknown model %q; expected one of %v", r.model, TrainModels())
	}
	n := all[i].exchanging(r.gradients, r.localSteps)
	workers, rank := r.workers, r.rank
	if r.gradients == noGradients {
		workers, rank = 1, 0
	}
	trainer, _, err := newTrainer(eng, n, r.arithmetic == "exact", laneCount*workers, laneCount)
	if err != nil {
		return err
	}
	batch := randomBatch(n.in, n.batch, laneCount)
	for i := range batch.Lanes {
		batch.Lanes[i] += laneCount * rank
	}
	r.loop = newLoop(trainer, batch)
	return nil
}
