package weights

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Initial loads the initial tensors of a job's network, to be passed to Plan.StartFrom. They come from the job's
// pretrained models and from the file in start.weights, which takes precedence. The report describes that file, and is
// nil if there is none.
//
// data is the manifest of the training data, and may be nil. It is needed to extend tensors for words and classes that
// the file was not trained on. Errors have the type *Error, to which job.Spec.Explain can add line and column numbers.
//
// The tensors listed in Plan.Int8Tensors are not loaded into memory. They have a Stream that reads them from their file
// on demand.
func Initial(spec *job.Spec, root string, plan *nn.Plan, data *shard.Manifest) ([]nn.Tensor, *Report, error) {
	tensors, r, err := initial(spec, root, plan, data, depthFor(plan))
	streamed := plan.Int8Tensors()
	for i := 0; i < len(tensors) && err == nil; i++ {
		if !slices.Contains(streamed, tensors[i].Name) {
			tensors[i], err = tensors[i].Load()
		}
	}
	return tensors, r, err
}

// Outline is like [Initial], but returns the tensors without their values, to be passed to Plan.Outline. It performs
// the same checks and returns the same report. It holds no weights in memory, except temporarily while it reads an ONNX
// file.
func Outline(spec *job.Spec, root string, plan *nn.Plan, data *shard.Manifest) ([]nn.Tensor, *Report, error) {
	return initial(spec, root, plan, data, withChecksums)
}

// Shapes is a faster [Outline] for callers that will call [Initial] later. If the job states the checksum of a file,
// Shapes reads only the file's header and leaves the verification to Initial.
func Shapes(spec *job.Spec, root string, plan *nn.Plan, data *shard.Manifest) ([]nn.Tensor, *Report, error) {
	return initial(spec, root, plan, data, headersOnly)
}

// depth selects how much of a weight file is read and kept in memory.
type depth int

const (
	headersOnly depth = iota
	withChecksums
	withElements
	withStreams // keeps the tensors' values, but matrices are read from their files on demand
)

// depthFor returns how much of the weight files must be read into memory to train the given network. A network with
// int8 weights streams them from their files.
func depthFor(plan *nn.Plan) depth {
	if len(plan.Int8Tensors()) > 0 {
		return withStreams
	}
	return withElements
}

func initial(spec *job.Spec, root string, plan *nn.Plan, data *shard.Manifest, d depth) ([]nn.Tensor, *Report, error) {
	tensors, r, err := fromStart(spec, root, plan, data, d)
	if err != nil || spec.Start.Standalone {
		return tensors, r, err
	}
	for _, p := range spec.Pretrained {
		if p.Tie != "" {
			continue
		}
		own, err := fromPretrained(p, spec.Start.Scope, root, plan, d)
		if err != nil {
			return nil, nil, err
		}
		for _, t := range own {
			if r != nil && slices.Contains(r.Started, t.Name) {
				continue
			}
			tensors = append(tensors, t)
			if r != nil {
				r.Drawn = slices.DeleteFunc(r.Drawn, func(name string) bool { return name == t.Name })
			}
		}
	}
	return tensors, r, nil
}

func fromPretrained(p job.Pretrained, scope *pathscope.Scope, root string, plan *nn.Plan, d depth) ([]nn.Tensor, error) {
	files, whole := hub.LocateAdapted(scope, root, p.Model, p.Base), cmp.Or(p.Base, p.Model)
	if _, err := fs.Stat(files, "config.json"); errors.Is(err, fs.ErrNotExist) {
		return nil, fieldErrorf(p.Path, "%s is not on this machine (looked in %s); send it with the job by using `lockstep submit --upload always`", whole, hub.Locate(scope, root, whole).Dir)
	}
	folder, err := pretrained.Open(files)
	if err != nil {
		return nil, fieldErrorf(p.Path, "%s: %v", p.Model, err)
	}
	tensors, sum := []nn.Tensor(nil), p.SHA256
	switch d {
	case headersOnly:
		tensors, err = folder.Shapes(p.Network, plan.Tensors())
	case withChecksums:
		tensors, sum, err = folder.Outline(p.Network, plan.Tensors())
	case withElements:
		tensors, sum, err = folder.Weights(p.Network, plan.Tensors())
	case withStreams:
		tensors, sum, err = folder.Streams(p.Network, plan.Tensors())
	}
	if err != nil {
		return nil, fieldErrorf(p.Path, "%s: %v", p.Model, err)
	}
	if p.SHA256 != "" && sum != p.SHA256 {
		return nil, wrapFieldError(p.Path+".sha256", finding.OfChecksum("the weights of "+p.Model+" have", sum, p.SHA256, " and config"))
	}
	return tensors, nil
}
