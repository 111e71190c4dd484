//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os/exec"
	"slices"
	"strings"

	"gonum.org/v1/gonum/stat"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// setup is what the comparisons with PyTorch share.
type setup struct {
	lockstep, python, data string
	pairs                  int
	threads                int // of both programs; 0 means all cores
}

func newSetup(flags *flag.FlagSet) *setup {
	var s setup
	flags.StringVar(&s.lockstep, "lockstep", "dist/lockstep", "the program")
	flags.StringVar(&s.python, "python", "python3", "a Python interpreter with torch, torchvision, transformers and peft")
	flags.IntVar(&s.pairs, "pairs", 3, "number of alternating runs; the table shows medians")
	return &s
}

func (s *setup) begin(ctx context.Context, w io.Writer) (err error) {
	if s.pairs < 1 {
		return errors.New("-pairs must be at least 1")
	}
	if s.data, err = writeData(); err != nil {
		return err
	}
	return describePeer(ctx, w, s.python)
}

// compareTraining compares whole jobs with PyTorch.
func compareTraining(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	s := newSetup(flags)
	flags.IntVar(&s.threads, "threads", 0, "number of threads of both programs; 0 means all cores")
	return func(ctx context.Context, w io.Writer) error {
		cores := "all cores"
		if s.threads > 0 {
			cores = fmt.Sprint(s.threads, " of the cores")
		}
		chosen, err := choose(flags.Args())
		if err = errors.Join(err, s.begin(ctx, w)); err != nil {
			return err
		}
		fmt.Fprintf(w, `
`+"`lockstep train`"+` with default settings and exact arithmetic runs the jobs in [bench/large/jobs](../large/jobs), from files. PyTorch trains the same
networks in float32, with fused AdamW (SparseAdam against lazy Adam), channels last, images decoded once, and texts batched by length. It
runs eager and compiled, and the faster counts. Both use %s. Throughput is records per second after a warm-up, so starting and compiling
do not count; the ratio is the median of %d alternating pairs, with their range. Only the recommender with AdamW saves a checkpoint in its timed
steps, and PyTorch saves none. Memory is the peak resident size: of the command, the coordinator and the workers together, against one Python
process in the mode that needs less.

| network | batch | lockstep | PyTorch, eager | compiled | **throughput ratio** | range | lockstep, MB | PyTorch, MB | **memory ratio** |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`, cores, s.pairs)
		var speeds, sizes []float64
		except := ""
		for _, n := range chosen {
			r, err := s.compare(ctx, n)
			if err != nil {
				return err
			}
			speed, size := bench.Median(r.ratios), bench.Median(r.memory)/r.peerMemory
			fmt.Fprintf(w, "| %s | %d | %s | %s | %s | **%.2f** | %.2f to %.2f | %.0f | %.0f | **%.2f** |\n", n.title, n.batch,
				digits(bench.Median(r.ours)), digits(bench.Median(r.theirs[0])), digits(bench.Median(r.theirs[1])),
				speed, slices.Min(r.ratios), slices.Max(r.ratios), bench.Median(r.memory)/1e6, r.peerMemory/1e6, size)
			if strings.HasPrefix(n.name, "recommender") {
				except = ", without the recommender"
			} else {
				speeds, sizes = append(speeds, speed), append(sizes, size)
			}
		}
		if len(speeds) > 1 {
			fmt.Fprintf(w, "| geometric mean%s | | | | | **%.2f** | | | | **%.2f** |\n", except, stat.GeometricMean(speeds, nil), stat.GeometricMean(sizes, nil))
		}
		return nil
	}
}

// comparison holds the runs of one network.
type comparison struct {
	ours, memory, ratios []float64
	theirs               [2][]float64 // eager and compiled
	peerMemory           float64
}

func (s *setup) compare(ctx context.Context, n network) (r comparison, err error) {
	var peers []*peer
	for _, mode := range n.modes() {
		if s.threads > 0 {
			mode = append(mode, "--threads", fmt.Sprint(s.threads))
		}
		p, err := startPeer(exec.CommandContext(ctx, s.python, append([]string{"bench/large/peer.py", n.name, s.data}, mode...)...))
		if err != nil {
			return r, err
		}
		defer p.close()
		if _, err := rate(cmp.Or(n.peerWarmUp, n.warmUp), p); err != nil {
			return r, err
		}
		peers = append(peers, p)
	}
	for range s.pairs {
		ours, memory, err := s.trainJob(ctx, n)
		if err != nil {
			return r, err
		}
		r.ours, r.memory = append(r.ours, ours), append(r.memory, memory)
		for mode, p := range peers {
			theirs, err := rate(n.steps, p)
			if err != nil {
				return r, err
			}
			r.theirs[mode] = append(r.theirs[mode], theirs)
		}
	}
	r.ratios, r.peerMemory = bench.Ratios(r.ours, faster(r.theirs)), math.Inf(1)
	for _, p := range peers {
		r.peerMemory = min(r.peerMemory, status(fmt.Sprint(p.cmd.Process.Pid), "VmHWM"))
	}
	return r, nil
}

// modes returns the flags of peer.py for each mode. PyTorch cannot compile sparse gradients.
func (n network) modes() [][]string {
	if n.name == "recommender-lazy" {
		return [][]string{nil}
	}
	return [][]string{nil, {"--compile"}}
}

// faster returns the rates of the mode with the higher median.
func faster(modes [2][]float64) []float64 {
	if bench.Median(modes[1]) > bench.Median(modes[0]) {
		return modes[1]
	}
	return modes[0]
}

// digits formats a rate with at least three significant digits.
func digits(x float64) string {
	if x == 0 {
		return "–"
	}
	return fmt.Sprintf("%.*f", max(0, 2-int(math.Floor(math.Log10(x)))), x)
}
