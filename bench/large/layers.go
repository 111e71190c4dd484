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
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// effort holds the measured CPU time of a computation, and the lower bound that the core's peak FLOP/s and memory
// bandwidth imply. Both are in seconds.
type effort struct{ took, least float64 }

// roofline holds the peak FLOP/s and the memory bandwidth of one core.
type roofline struct{ flops, bytes float64 }

func threadSeconds() float64 { return cpuTime(unix.CLOCK_THREAD_CPUTIME_ID).Seconds() }

// measureRoofline measures the peak FLOP/s with multiply-adds on registers, and the memory bandwidth by scaling a 256
// MiB array in place.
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

// timeLayers writes a table for each network that breaks down a single-threaded step by layer type. It compares each
// time with its roofline bound.
func timeLayers(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	addRandomWeightsFlag(flags)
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

// timeStep measures the time that the second training step spends in each layer type. It uses the progress callbacks
// that the trainer makes before each layer. The loss is attributed to the last layer, and a fused layer is attributed
// to the layer that it is fused into.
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
		clear(kinds) // If the step is being repeated, discard the times of the earlier attempt.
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

// reportedKinds returns the layer types in the order of the trainer's progress callbacks. The forward pass makes a
// callback for each layer that computes something, and the backward pass makes one for every layer.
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

// work returns the floating-point operations of a layer's matrix products, for the forward and backward pass together.
// It also returns the total bytes of the layer's inputs, its output and their gradients.
func (t *trainer) work(node nn.GraphNode, values []nn.Value, b *nn.Batch) (flops, bytes float64) {
	if node.Layer == nil {
		return 0, 0
	}
	size := func(v nn.Value) float64 { // size returns the number of elements that a value has in the whole batch.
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
	// Attention has two matrix products, queries by keys and weights by values. Both cover every pair of a position and
	// a position that it attends to.
	if strings.HasSuffix(node.Kind, "attention") {
		flops = float64(12 * size(out) * rows / float64(b.Len()))
		if node.Args.Bool("causal") {
			flops /= 2
		}
	}
	for _, p := range node.Params {
		if len(p.Shape) > 1 && slices.Contains([]string{"dense", "conv2d", "attention"}, node.Kind) {
			passes := 3
			// Frozen weights need no gradient, which saves one of the three products.
			if t.job.Plan.Trained() < t.job.Plan.Parameters() && !strings.Contains(p.Name, "lora_") {
				passes = 2
			}
			flops += float64(rows * float64(2*passes*p.Size()))
		}
	}
	return flops, bytes
}

// reportEfforts writes a table of the layer types that take at least 0.5 % of the step. The types that exceed their
// roofline bound the most come first.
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
