package exec

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Executor runs a network on batches. It owns the activations, and only reads the parameters.
type Executor struct {
	Eng    *tensor.Engine
	Plan   *graph.Plan
	Params *graph.Store
	Mem    Workspace
	Part   window // Part is a view of the part of the batch that is currently being computed.
	Step   Step
	Cache  featureCache
	// Decisions holds the decision thresholds of the first output while an evaluation runs. It may be nil.
	Decisions *metric.Decisions
	// Back holds the state that only training needs, such as the gradient. It is nil unless the executor belongs to a
	// Trainer.
	Back   *backprop
	joined joined
	prefix *sharedPrefix // prefix is nil unless the executor computes a shared prefix (see SharePrefix).
}

// NewExecutor allocates an executor for batches of at most maxLanes lanes. It computes at most maxRows records at once.
// The executor calls recipe to run the networks and the losses on the current records.
func NewExecutor(eng *tensor.Engine, params *graph.Store, mem Workspace, maxRows, maxLanes int, recipe func()) (*Executor, error) {
	plan := params.Plan
	if maxRows < 1 || maxLanes < 1 || maxLanes > plan.Spec.Lanes {
		return nil, fmt.Errorf("nn: invalid size of %d rows and %d lanes; expected at least 1 row, and 1 to %d lanes",
			maxRows, maxLanes, plan.Spec.Lanes)
	}
	e := &Executor{Eng: eng, Plan: plan, Params: params, Mem: mem}
	e.allocate(maxRows, maxLanes)
	e.Step.recipe = recipe
	return e, nil
}

func (e *Executor) allocate(rows, lanes int) {
	e.Mem.allocate(e.Plan, rows, lanes)
	e.Part.allocate(e.Plan, rows, lanes)
	e.Step.allocate(e)
}

// Predict implements nn.Executor.Predict. It runs the model on the given number of records from the beginning of batch
// b, and returns the model's first output.
func (e *Executor) Predict(b *record.Batch, rows int) ([]float32, error) {
	if e.Plan.Recipe.Drawn {
		return nil, errors.New("nn: the model generates samples from random noise, so it takes no input records; use Sample")
	}
	if rows < 0 || rows > e.Mem.maxRows {
		return nil, fmt.Errorf("nn: cannot predict %d rows; the limit is %d rows at once", rows, e.Mem.maxRows)
	}
	if err := e.Plan.CheckInputs(b, rows); err != nil {
		return nil, err
	}
	e.Part.whole(rows)
	e.Part.cutInputs(e.Plan, b, 0, rows)
	if len(b.Records) >= rows {
		e.Part.Records = b.Records[:rows]
	}
	e.bind(&e.Part.Batch)
	return e.infer(0, nil)
}

// Output returns the model's output i for the records of the last Predict.
func (e *Executor) Output(i int) record.Column {
	v := e.Plan.OutputValue(i)
	return record.Column{F32: e.Activation(v, &e.Part.Batch), Offsets: e.Plan.Values[v].Offsets(&e.Part.Batch, nil)}
}

// infer runs the model in inference mode, and returns its first output. The argument from is the index of the first
// node to run. texts holds the KV caches when text is being generated, and is otherwise nil.
func (e *Executor) infer(from int, texts *joined) ([]float32, error) {
	model := &e.Step.Nets[0]
	e.Step.Err = nil
	model.Pass = Pass{E: e, Net: model, Batch: &e.Part.Batch, Params: e.Params, texts: texts, predicts: true}
	// Training computes the logits of a large vocabulary in chunks, and has no buffer for all of them. Trainers seldom
	// predict, so allocate the full buffer on first use.
	if c := e.Plan.Chunked; c != nil && e.Mem.Acts[c.Node.OutValue] == nil {
		e.Mem.Acts[c.Node.OutValue] = e.Mem.Arena.Float32(e.Mem.maxRows * e.Plan.Values[c.Node.OutValue].Size)
	}
	if texts != nil {
		model.Pass.Mask = texts.wanted
	}
	clear(model.LayerLoss)
	if store := e.Cache.storeFor(&model.Pass); store != nil && len(e.Part.Records) > 0 {
		model.runWith(store, &e.Part.Batch, true)
	} else {
		model.apply(from, true, allLayers)
	}
	return e.Activation(e.Plan.Nets[0].Output, &e.Part.Batch), e.Step.Err
}

// bind points the model's input values at the inputs of b, without copying them.
func (e *Executor) bind(b *record.Batch) {
	for i, c := range b.Inputs {
		e.Mem.Acts[i] = c.F32
	}
}

// Run applies the recipe to a batch, and adds the losses and metrics to sums. If the batch has more rows than the
// executor can hold, Run computes its lanes (slices of the batch) in several turns. That does not change the result,
// because sums over rows are computed lane by lane anyway.
func (e *Executor) Run(b *record.Batch, sums *graph.Accumulator, train bool) error {
	if s := e.prefix; s != nil {
		s.hasKV, s.hasActivations = false, false // The parameters may have changed since the last batch.
		defer s.leave(e)
	}
	for from, to := 0, 0; from < len(b.Lanes); from = to {
		for to = from + 1; to < len(b.Lanes) && b.Rows[to+1]-b.Rows[from] <= e.Mem.maxRows; {
			to++
		}
		if to < len(b.Lanes) && e.Plan.Gathers() {
			return fmt.Errorf("nn: %s needs all %d rows at once, but the executor was created for at most %d", e.Plan.WholeBatch(), b.Len(), e.Mem.maxRows)
		}
		if train {
			if err := e.Back.turn(b, from, to); err != nil {
				return err
			}
		}
		e.Step.rowsBefore, e.Step.allRows = b.Rows[from], b.Len()
		if err := e.load(b, from, to, train); err != nil {
			return err
		}
		if err := e.Step.run(sums, train); err != nil {
			return err
		}
	}
	return nil
}

// load makes the lanes [from, to) of b the part of the batch that is being computed. If the executor shares a prefix, it
// computes that prefix first, and removes it from the records.
func (e *Executor) load(b *record.Batch, from, to int, train bool) error {
	if e.prefix == nil {
		e.Part.cut(e.Plan, b, from, to)
		return nil
	}

	if err := e.prefix.prepare(e, b, b.Rows[from], b.Rows[to], train); err != nil {
		return err
	}
	e.Part.cut(e.Plan, b, from, to)
	e.prefix.strip(e)
	return nil
}

// Activation returns the data of the graph's value v for the records of b.
func (e *Executor) Activation(v int, b *record.Batch) []float32 {
	value := &e.Plan.Values[v]
	return e.Mem.Acts[value.Root][:value.Elements(b)]
}

// Gradient returns the gradient with respect to value v, or nil if there is none.
func (e *Executor) Gradient(v int, b *record.Batch) []float32 {
	value := &e.Plan.Values[v]
	if e.Mem.gradients[value.Root] == nil {
		return nil
	}
	return e.Mem.gradients[value.Root][:value.Elements(b)]
}
