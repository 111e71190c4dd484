// Package mixedprobe measures how much int8 matrix products change the gradient of a pretrained model. Package resolve
// uses the result to decide whether mixed precision is safe as a job's default.
//
// # Method
//
// A forward pass over one random batch selects each layer's outlier channels, which are the input channels too large to
// quantize. Then a batch of fixed texts is passed through the backbone, and a random gradient is propagated back. This
// is done once in float32, and once with the products that LoRA uses in mixed precision. The result is the median, over
// the dense layers, of the relative error of the weight gradient.
//
// A frozen model needs no gradient. For it, the result is the median, over the channels, of the relative error of the
// backbone's output. A median is used because a few huge channels would otherwise hide the errors of all others.
//
// The result depends only on the model, and is bit-identical on all machines.
//
// # Cost
//
// A coordinator may not have enough memory for the model's weights. The dense layers and embeddings are therefore
// replaced by layers that read their matrices from the files, piece by piece. Memory holds the activations of one
// batch, and the files are read six times, or four times for a frozen model. A matrix that is stored transposed, as in
// GPT-2, is loaded whole.
package mixedprobe

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/numerics/randominput"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Model is a pretrained transformer.
type Model struct {
	Files  fs.FS
	Config pretrained.Config
	// Tokenizer is nil for an image model, which is probed with random images.
	Tokenizer *tokenizer.Tokenizer
	// Frozen selects the error of the model's output instead of the error of its gradient.
	Frozen bool
}

// Result is the outcome of probing a model.
type Result struct {
	// Error is the error of the gradient or of a frozen model's output, as a fraction of its norm. It is capped at 1.
	Error float64
	// SHA256 is the hex digest of the weights that were read.
	SHA256 string
}

// Measure returns the error that int8 products cause in a model. If threads is 0, it uses all cores.
func Measure(ctx context.Context, m Model, threads int) (Result, error) {
	backbone, err := pretrained.Build(m.Config, pretrained.Options{Output: pretrained.Hidden, Mode: pretrained.Full})
	if err != nil {
		return Result{}, err
	}
	n := &network{input: inputOf(backbone, m.Config), frozen: m.Frozen}
	plan, err := n.plan(backbone.Layers)
	if err != nil {
		return Result{}, err
	}

	if n.rows == 0 {
		return Result{}, errors.New("the model has no dense layer")
	}

	n.report = func(done, total int64) {
		progress.Report(ctx, "testing the pretrained weights in mixed precision", done, total)
	}
	n.report(0, n.allReads)

	files := &watchedFiles{ctx: ctx, folder: m.Files}
	defer files.close()
	tensors, digest, err := files.streams(m.Config, append(plan.Tensors(), n.tensors()...))
	if err != nil {
		return Result{}, err
	}
	if plan, err = plan.StartFrom(n.takeMatrices(tensors)); err != nil {
		return Result{}, err
	}

	if err := n.run(plan, m.Tokenizer, threads); err != nil {
		return Result{}, err
	}
	return Result{n.medianError(), digest}, nil
}

// A phase is one pass of a batch through the network.
type phase int

const (
	choosing phase = iota // a forward pass that selects the outlier channels
	exact
	quantized
)

const forwardPasses, backwardPasses = 3, 2 // the number of forward and backward passes in one whole measurement

// run makes one pass to select the outlier channels, and then computes the gradients in float32 and in mixed precision.
// It leaves the relative gradient error of each dense layer in n.errors. For a frozen model it computes only the
// outputs, and leaves the error of each channel.
func (n *network) run(plan *nn.Plan, tokens *tokenizer.Tokenizer, threads int) error {
	eng, err := tensor.New(tensor.Config{Threads: threads})
	if err != nil {
		return err
	}
	defer eng.Close()

	t, err := nn.NewTrainer(eng, plan, n.records(), 1)
	if err != nil {
		return err
	}
	t.Init()
	t.WatchProgress(func(float64) error { return n.err })

	if err := t.Evaluate(n.batch(0, nil)); err != nil {
		return err
	}
	compute := func(b *nn.Batch) error { return t.Gradient(b, nil) }
	if n.frozen {
		compute = t.Evaluate
	}
	for _, n.phase = range []phase{exact, quantized} {
		if err := compute(n.batch(1, tokens)); err != nil {
			return err
		}
	}
	return n.err
}

func (n *network) medianError() float64 {
	if len(n.errors) == 0 {
		return 0
	}
	slices.Sort(n.errors)
	return n.errors[len(n.errors)/2]
}

// relativeError returns |got - want| / |want|, or 1 if that is greater or not a number.
func relativeError(got, want []float32) float64 {
	var difference, norm float64
	for i, x := range want {
		apart := float64(got[i]) - float64(x)
		difference += float64(apart * apart)
		norm += float64(float64(x) * float64(x))
	}

	switch {
	case difference == 0:
		return 0
	case difference < norm:
		return math.Sqrt(difference / norm)
	}
	return 1
}

// noise returns a fixed sequence of pseudo-random numbers with a mean of 0.
func noise(size int) []float32 {
	numbers := randominput.Draw(0, 1, []int{size}, 0, false).F32
	for i := range numbers {
		numbers[i] -= 0.5
	}
	return numbers
}
