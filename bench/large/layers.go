//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// effort is the CPU time of some work, and the least that the CPU's peak and memory bandwidth allow, in seconds.
type effort struct{ took, least float64 }

// roofline holds the peak FLOP/s and the memory bandwidth of one core.
type roofline struct{ flops, bytes float64 }

func threadSeconds() float64 { return cpuTime(unix.CLOCK_THREAD_CPUTIME_ID).Seconds() }

// measureRoofline times multiply-adds in registers, and a pass over 256 MiB that reads and writes.
func measureRoofline(eng *tensor.Engine) (r roofline) {
	x := make([]float32, 64<<20)
	for range 4 {
		began := threadSeconds()
		flops := eng.Spin(1 << 21)
		spun := threadSeconds()
		eng.Scale(x, 0.5)
		r = roofline{max(r.flops, flops/(spun-began)), max(r.bytes, float64(8*len(x))/(threadSeconds()-spun))}
	}
	return r
}

// timeLayers writes a table for each network: the time of a step on one thread by kind of layer, beside its roofline.
func timeLayers(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	batch := flags.Int("batch", 0, "global batch, if not that of the job")
	precision := flags.String("precision", "float32", "of the job")
	return func(ctx context.Context, w io.Writer) error {
		runtime.LockOSThread()
		chosen, err := choose(flags.Args(), mainGroup)
		if err != nil {
			return err
		}
		for _, n := range chosen {
			n = n.withBatch(*batch)
			job, err := newTask(ctx, n, n.plan(shortJob))
			if err != nil {
				return err
			}
			t, err := newTrainer(ctx, job, 1, "precision="+*precision)
			if err != nil {
				return err
			}
			limit := measureRoofline(t.engine)
			kinds, err := t.timeStep(limit)
			if err = errors.Join(err, t.close()); err != nil {
				return err
			}
			fmt.Fprintf(w, "\n## %s, %s\n\nOne core has %.0f GFLOP/s in float32, and %.1f GB/s.\n\n", n.title, *precision, limit.flops/1e9, limit.bytes/1e9)
			reportEfforts(w, kinds)
		}
		return nil
	}
}

// timeStep times the second step, between the trainer's reports of progress. The loss counts for the last
// layer, and a fused layer for the one that computes it.
func (t *trainer) timeStep(limit roofline) (map[string]effort, error) {
	if err := t.train(1, call); err != nil {
		return nil, err
	}
	values, nodes := t.job.Plan.Graph()
	order, kinds, current, since, calls := reportedKinds(nodes), map[string]effort{}, "", 0.0, 0
	enter := func(kind string) {
		now := threadSeconds()
		if current != "" {
			kinds[current] = effort{took: kinds[current].took + now - since}
		}
		current, since = kind, now
	}
	t.learner.WatchProgress(func(float64) error {
		enter(order[calls%len(order)])
		calls++
		return nil
	})
	var batch *nn.Batch
	t.loop.Measure(func(l trainloop.Learner, b *nn.Batch) error {
		defer enter("optimizer")
		batch = b
		clear(kinds) // of an attempt that is repeated
		current = ""
		return l.Gradient(b, nil)
	})
	if err := t.train(1, call); err != nil || calls%len(order) != 0 {
		return nil, cmp.Or(err, fmt.Errorf("%d reports of progress instead of %d for each group of lanes", calls, len(order)))
	}
	enter("")
	for _, node := range nodes {
		flops, bytes := t.work(node, values, batch)
		kinds[node.Kind] = effort{kinds[node.Kind].took, kinds[node.Kind].least + max(flops/limit.flops, bytes/limit.bytes)}
	}
	// AdamW reads and writes the weight, its gradient and two moments.
	kinds["optimizer"] = effort{kinds["optimizer"].took, float64(32*t.job.Plan.Trained()) / limit.bytes}
	return kinds, nil
}

// reportedKinds returns the kinds of the layers before which a trainer reports its progress: forward those
// that compute, and backward all.
func reportedKinds(nodes []nn.GraphNode) (kinds []string) {
	for _, node := range nodes {
		if node.Layer != nil {
			kinds = append(kinds, node.Kind)
		}
	}
	for _, node := range slices.Backward(nodes) {
		kinds = append(kinds, node.Kind)
	}
	return kinds
}

// work returns the operations of a layer's matrix products in both passes, and the bytes of its inputs, its
// output and their gradients.
func (t *trainer) work(node nn.GraphNode, values []nn.Value, b *nn.Batch) (flops, bytes float64) {
	if node.Layer == nil {
		return 0, 0
	}
	size := func(v nn.Value) float64 { // in the batch
		if v.Variable {
			return float64(int(b.Inputs[0].Offsets[b.Len()]) * shapes.Size(v.Shape[1:]))
		}
		return float64(b.Len() * shapes.Size(v.Shape))
	}
	out := values[node.Out]
	for _, v := range append(node.In, node.Out) {
		bytes += float64(8 * size(values[v]))
	}
	rows := size(out) / float64(out.Shape[len(out.Shape)-1])
	if node.Kind == "conv2d" {
		rows = size(out) / float64(out.Shape[0])
	}
	if strings.HasSuffix(node.Kind, "attention") { // two products of each position with the positions that it sees
		if flops = float64(12 * size(out) * rows / float64(b.Len())); node.Args.Bool("causal") {
			flops /= 2
		}
	}
	for _, p := range node.Params {
		if len(p.Shape) > 1 && slices.Contains([]string{"dense", "conv2d", "attention"}, node.Kind) {
			passes := 3
			if t.job.Plan.Trained() < t.job.Plan.Parameters() && !strings.Contains(p.Name, "lora_") { // frozen
				passes = 2
			}
			flops += float64(rows * float64(2*passes*p.Size()))
		}
	}
	return flops, bytes
}

// reportEfforts lists the kinds that take at least half a percent, those with the most to gain first.
func reportEfforts(w io.Writer, kinds map[string]effort) {
	var all effort
	for _, e := range kinds {
		all = effort{all.took + e.took, all.least + e.least}
	}
	kinds["**step**"] = all
	fmt.Fprint(w, "| kind | ms | roofline, ms | difference, ms | of the step |\n|---|---:|---:|---:|---:|\n")
	excess := func(kind string) float64 { return kinds[kind].took - kinds[kind].least }
	for _, kind := range slices.SortedFunc(maps.Keys(kinds), func(a, b string) int { return cmp.Compare(excess(b), excess(a)) }) {
		if e := kinds[kind]; e.took >= all.took/200 {
			fmt.Fprintf(w, "| %s | %.1f | %.1f | %.1f | %.0f %% |\n", kind, 1e3*e.took, 1e3*e.least, 1e3*excess(kind), 100*excess(kind)/all.took)
		}
	}
}
