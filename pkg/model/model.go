package model

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Options controls how a model is opened. The zero value works for model files from this release.
type Options struct {
	// Job is the path of the job file that the model was trained with. It is needed only for model files that do not
	// contain their job. The job's data files need not exist.
	Job string
	// Kinds lists the custom layers and recipes of the program that trained the model, if it had any.
	Kinds nn.Kinds
	// Threads is the number of compute threads. The value 0 means one per core.
	Threads int
	// ISA is the CPU instruction set to use, one of tensor.ISAs. The value "" selects the best one that this machine
	// supports. All instruction sets give identical results.
	ISA string
	// Column is the input column that an embedding model or a token classifier reads from new records. The value ""
	// selects the column from training: for an embedding model the one with the first text of each pair (the anchor),
	// and for a token classifier the one with the words.
	Column string
	// Prompt is the name of the prompt that a text embedding model prepends to each text. It is a key of
	// [Model.Prompts], and "" means "default".
	Prompt string
	// Precision is Float32, Int8, or "" for the precision that was used in training. With Int8, a model that was
	// trained in int8 computes as it did in training. In any other model, all dense, attention and conv2d layers of a
	// suitable shape are quantized.
	Precision string
	// Threshold sets the decision threshold of a binary classifier, which otherwise predicts the more likely class. It
	// has one of three forms. AutoThreshold uses the threshold that training chose. A probability such as "0.2" applies
	// to the class in HeldOut.Threshold. "bad=0.2" gives both the class and the probability.
	//
	// For a multi-label classifier, Threshold overrides the thresholds that training chose. "0.3" applies to all labels,
	// "joy=0.6" to one label, and "0.3,joy=0.6" combines both.
	Threshold string
	// MaxTokens is the maximum length of each answer when a language model answers a file of prompts. The value 0 means
	// DefaultMaxTokens.
	MaxTokens int
}

// Model is a trained network that is ready for inference. It is safe for concurrent use. Concurrent calls compute in
// parallel, and share one copy of the weights.
type Model struct {
	parts Parts
	heads []head
	task  task.Task
	// answers converts the network's outputs to predictions for a specialized task. It is nil for plain classification
	// and regression.
	answers task.Decode
	pool    *pool
	rows    int       // rows is the maximum number of records that are predicted at once.
	values  sync.Pool // values holds reusable record encoders of type *dataset.Values.
	// pairs is set if this Model is a view of a trained model: one encoder tower of a contrastive model, or the same
	// model with another prompt. It then points to the full model as it was trained. Otherwise it is nil.
	pairs   *Model
	options Options
	file    *File // file is the file that Open has read. It is nil for a Model from New.

	measured         sync.Once // guards exportDifference
	exportDifference string
}

// Parts holds the components of a Model, for programs that do not load them from a single model file.
type Parts struct {
	// Name identifies the model in messages.
	Name string
	// Job describes the network and the format of the data.
	Job *job.Spec
	// Data describes, in its Input and Fit fields, how the training data were encoded.
	Data *shard.Manifest
	// Plan is the network. If it is nil, it is built from Job and Data.
	Plan *nn.Plan
	// Weights holds the tensors of a model file. If it is nil, the model uses the initial weights of Plan.
	Weights []nn.Tensor
	// SHA256 is the hex-encoded hash of the file that the weights come from.
	SHA256 string
	// Provenance records how the weights were trained, and includes their calibration. It may be nil.
	Provenance *Provenance
	// ShareWeights makes the model use the memory of Weights directly, instead of copying it. The caller must then not
	// modify Weights.
	ShareWeights bool
}

// ErrMisfit means that the weights do not match the network. Supply the job that the weights were trained with.
var ErrMisfit = errors.New("the weights do not fit the network")

// Open opens a model file. The Model must be closed.
func Open(path string, o Options) (*Model, error) {
	f, err := ReadFileFor(path, o.Precision)
	if err != nil {
		return nil, err
	}
	m, err := f.model(o)
	if err != nil {
		f.Close() // Ignore the error: the file was only read.
		return nil, err
	}
	m.file, f.Weights = f, nil // The model's parameters now hold the weights that they need, so drop the file's references.
	return m, nil
}

// model builds a Model from the file's contents.
func (f *File) model(o Options) (_ *Model, err error) {
	reader := job.Reader{Kinds: o.Kinds}
	var spec *job.Spec
	if o.Job == "" {
		spec, err = f.Job(reader, nil)
	} else {
		var text []byte
		if text, err = os.ReadFile(o.Job); err == nil {
			spec, err = reader.Decode(o.Job, text, nil)
		}
	}
	if err != nil {
		return nil, err
	}
	data, err := f.Data()
	if err != nil {
		return nil, err
	}
	provenance, _ := f.Provenance() // Ignore the error: a model also works without a provenance.
	return New(Parts{Name: NameOf(f.Path), Job: f.KeepRules(spec), Data: data, Weights: f.Weights, SHA256: f.SHA256, Provenance: provenance, ShareWeights: true}, o)
}

// NameOf returns the base name of path, without its extension.
func NameOf(path string) string {
	base := filepath.Base(path)
	return strings.TrimSuffix(base, filepath.Ext(base))
}

// memoryToPack is the amount of free memory, in bytes, above which New keeps a second copy of some weights, packed for
// faster matrix multiplication.
const memoryToPack = 4 << 30

// New builds a Model from its parts. It ignores o.Job and o.Kinds. The Model must be closed.
func New(p Parts, o Options) (*Model, error) {
	all, err := assemble(p, o)
	if err != nil {
		return nil, err
	}
	m, err := all.tower()
	if err != nil {
		all.pool.close()
		return nil, err
	}
	if freeMemory() > memoryToPack {
		m.pool.params.Pack(m.pool.wide.engine)
	}
	return m, nil
}

// assemble builds the full model as it was trained. For a contrastive model, that includes all of its encoder towers.
func assemble(p Parts, o Options) (*Model, error) {
	if p.Plan == nil {
		var err error
		// The step count of 1 is arbitrary, because it only matters for training.
		if p.Plan, err = p.Job.CheckInput(dataset.InputOf(p.Data), 1); err != nil {
			return nil, err
		}
	}
	plan, err := p.planIn(o.Precision)
	p.Plan = plan
	if err != nil {
		return nil, err
	}
	if p.Provenance != nil && p.Job != nil {
		spec := *p.Job
		spec.Data, p.Job = spec.Data.TrainedBy(p.Provenance.Edition), &spec
	}
	heads := newHeads(p)
	if err := p.setThresholds(o.Threshold, heads); err != nil {
		return nil, err
	}
	heads[0].intervals = p.heldOut().Intervals
	m := &Model{parts: p, heads: heads, task: tasks.Of(p.Job), options: o}
	if m.task.Decoder != nil {
		if m.answers, err = m.task.Decoder(m); err != nil {
			return nil, fmt.Errorf("%s is damaged: %w", p.Name, err)
		}
	}
	pool, err := newPool(tensor.Config{ISA: o.ISA, Threads: o.Threads})
	if err != nil {
		return nil, err
	}
	free := freeMemory()
	pool.plan, pool.decoders.limit = p.Plan, free*3/4
	rows, err := p.rowsWithin(free, pool.wide.engine.Threads())
	if err == nil {
		pool.params, err = p.parameters(pool.wide.engine)
	}
	if err != nil {
		pool.close()
		return nil, err
	}
	m.pool, m.rows, m.parts.Weights = pool, rows, nil // pool.params now holds the weights, so drop this reference to them.
	return m, nil
}

// parameters returns the network's parameters, filled from p.Weights or, if that is nil, with their initial values.
func (p Parts) parameters(engine *tensor.Engine) (*nn.Parameters, error) {
	if p.Weights == nil {
		return nn.InitialParameters(engine, p.Plan)
	}
	weights := slices.Clone(p.Weights)
	for i := range weights {
		if !p.ShareWeights {
			weights[i].F32, weights[i].BF16 = slices.Clone(weights[i].F32), slices.Clone(weights[i].BF16)
		}
	}
	params, err := nn.NewParameters(p.Plan, weights)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", p.Name, ErrMisfit, err)
	}
	return params, nil
}

// Close releases the model's resources. The model must not be used afterwards.
func (m *Model) Close() error {
	m.pool.close()
	if m.pairs != nil {
		return errors.Join(m.pairs.Close(), m.file.Close())
	}
	return m.file.Close()
}

// Name returns the name of the model's file, without its directory and extension.
func (m *Model) Name() string { return m.parts.Name }

// SHA256 returns the hex-encoded hash of the file that the weights come from.
func (m *Model) SHA256() string { return m.parts.SHA256 }

// Job returns the job that describes the network and the format of the data.
func (m *Model) Job() *job.Spec { return m.parts.Job }

// Plan returns the network.
func (m *Model) Plan() *nn.Plan { return m.parts.Plan }

// Data returns a manifest whose Input and Fit fields describe how records are encoded for the model.
func (m *Model) Data() *shard.Manifest { return m.parts.Data }
