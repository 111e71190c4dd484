package model

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Options say how a model is opened. The zero value will do for files of this release.
type Options struct {
	// Job is the job file that the model was trained with, for model files that do not
	// hold it. Its data need not be there.
	Job string
	// Kinds are the layers and recipes of the program that trained the model, if it had
	// some of its own.
	Kinds nn.Kinds
	// Threads is the number of threads that compute; 0 means one per core.
	Threads int
	// ISA is the instruction set to compute with, one of tensor.ISAs; "" means the best
	// of this machine. All give the same results.
	ISA string
	// Column is the column of new records that a model of embeddings or of tags reads; "" means that of
	// the anchors or the words in training.
	Column string
	// Prompt names the one of Model.Prompts that a model of text embeddings reads before each text; "" means "default".
	Prompt string
	// Precision is Float32, Int8, or "" for that of training. With Int8, a model that was trained in int8
	// computes as it did; any other has all dense, attention and conv2d layers quantized whose shape suits it.
	Precision string
	// Threshold makes a classifier of two classes predict one of them from some probability on, instead of the likelier one.
	// It is AutoThreshold, a probability such as "0.2" for the class of HeldOut.Threshold, or both, as in "bad=0.2".
	Threshold string
	// MaxTokens ends the answers that a language model predicts for a file; 0 means DefaultMaxTokens.
	MaxTokens int
}

// Model is a trained network that is ready for use. Several goroutines may use it at once: they
// compute in parallel, on one copy of the weights.
type Model struct {
	parts   Parts
	heads   []head
	task    task.Task
	answers task.Decode // nil for classes and numbers
	pool    *pool
	rows    int       // how many records are predicted at once, at most
	values  sync.Pool // of *dataset.Values
	pairs   *Model    // has all towers, if this model is one of them or has another prompt
	options Options
	file    *File // that Open has read; nil for a model of New

	measured         sync.Once // guards exportDifference
	exportDifference string
}

// Parts are what a Model is made of, for programs that do not get them from one file.
type Parts struct {
	// Name identifies the model in messages.
	Name string
	// Job describes the network and the form of the data.
	Job *job.Spec
	// Data says how the training data were encoded, in Input and Fit.
	Data *shard.Manifest
	// Plan is the network; nil means that of Job for records as in Data.
	Plan *nn.Plan
	// Weights are the tensors of a model file; nil means what Plan starts from.
	Weights []nn.Tensor
	// SHA256 (hex) is that of the file that the weights are from.
	SHA256 string
	// Provenance says how the weights were trained, and has their calibration; it may be nil.
	Provenance *Provenance
	// ShareWeights makes the model use the data of Weights instead of a copy. They must not
	// change afterwards.
	ShareWeights bool
}

// ErrMisfit means that the weights are not those of the network. Give the job that they
// were trained by.
var ErrMisfit = errors.New("the weights do not fit the network")

// Open opens a model file. The Model must be closed.
func Open(path string, o Options) (*Model, error) {
	f, err := ReadFileFor(path, o.Precision)
	if err != nil {
		return nil, err
	}
	m, err := f.model(o)
	if err != nil {
		f.Close() // read only: nothing can be lost
		return nil, err
	}
	m.file, f.Weights = f, nil // the store has what it needs of them
	return m, nil
}

// model makes the Model of a file.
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
	provenance, _ := f.Provenance() // a model works without
	return New(Parts{Name: NameOf(f.Path), Job: f.KeepRules(spec), Data: data, Weights: f.Weights, SHA256: f.SHA256, Provenance: provenance, ShareWeights: true}, o)
}

// NameOf returns the name of a file without folder and ending.
func NameOf(path string) string {
	base := filepath.Base(path)
	return strings.TrimSuffix(base, filepath.Ext(base))
}

// memoryToPack is the number of free bytes from which a second, packed copy of some weights does no harm.
const memoryToPack = 4 << 30

// New makes a Model of its parts. Of the options, Job and Kinds are not read. The Model
// must be closed.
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

// assemble makes the model with all its towers.
func assemble(p Parts, o Options) (*Model, error) {
	if p.Plan == nil {
		var err error
		if p.Plan, err = p.Job.CheckInput(dataset.InputOf(p.Data), 1); err != nil { // steps matter to training only
			return nil, err
		}
	}
	plan, err := p.planIn(o.Precision)
	if p.Plan = plan; err != nil {
		return nil, err
	}
	if p.Provenance != nil && p.Job != nil {
		spec := *p.Job
		spec.Data, p.Job = spec.Data.TrainedBy(p.Provenance.Edition), &spec
	}
	heads := newHeads(p)
	if heads[0].threshold, err = p.thresholdOf(o.Threshold, heads); err != nil {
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
	m.pool, m.rows, m.parts.Weights = pool, rows, nil // the store has the weights
	return m, nil
}

// parameters returns the store of the weights.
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

// Close frees what the model holds. It must not be used afterwards.
func (m *Model) Close() error {
	if m.pool.close(); m.pairs != nil {
		return errors.Join(m.pairs.Close(), m.file.Close())
	}
	return m.file.Close()
}

// Name returns the name of the model's file, without folder and ending.
func (m *Model) Name() string { return m.parts.Name }

// SHA256 is that of the file that the weights are from, hex.
func (m *Model) SHA256() string { return m.parts.SHA256 }

// Job describes the network and the form of the data.
func (m *Model) Job() *job.Spec { return m.parts.Job }

// Plan returns the network.
func (m *Model) Plan() *nn.Plan { return m.parts.Plan }

// Data says how the data are encoded, in Input and Fit.
func (m *Model) Data() *shard.Manifest { return m.parts.Data }
