package nn

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// executor runs a network on batches. It owns the activations, and reads a store.
type executor struct {
	eng    *tensor.Engine
	plan   *graphPlan
	params *store
	mem    workspace
	part   window // the lanes that are computed now
	step   stepState
	cache  featureCache
	back   *backprop // nil unless the executor belongs to a Trainer
}

// newExecutor allocates an executor for batches of at most maxLanes lanes, of which it computes at most
// maxRows records at once. recipe computes a step.
func newExecutor(eng *tensor.Engine, params *store, mem workspace, maxRows, maxLanes int, recipe func()) (*executor, error) {
	plan := params.plan
	if maxRows < 1 || maxLanes < 1 || maxLanes > plan.spec.Lanes {
		return nil, fmt.Errorf("nn: cannot compute %d rows in %d of %d lanes", maxRows, maxLanes, plan.spec.Lanes)
	}
	e := &executor{eng: eng, plan: plan, params: params, mem: mem}
	e.allocate(maxRows, maxLanes)
	e.step.recipe = recipe
	return e, nil
}

func (e *executor) allocate(rows, lanes int) {
	e.mem.allocate(e.plan, rows, lanes)
	e.part.allocate(e.plan, rows, lanes)
	e.step.allocate(e)
}

// Predict is that of nn.Executor.
func (e *executor) Predict(b *Batch, rows int) ([]float32, error) {
	if e.plan.recipe.Drawn {
		return nil, errors.New("nn: the model generates records and reads none; use Sample")
	}
	if rows < 0 || rows > e.mem.maxRows {
		return nil, fmt.Errorf("nn: cannot predict %d rows; at most %d rows at once", rows, e.mem.maxRows)
	}
	if err := e.plan.checkInputs(b, rows); err != nil {
		return nil, err
	}
	e.part.whole(rows)
	e.part.cutInputs(e.plan, b, 0, rows)
	e.bind(&e.part.Batch)
	return e.infer(0, nil), nil
}

// Output is that of nn.Executor.
func (e *executor) Output(i int) Column {
	v := e.plan.outputValue(i)
	c := Column{F32: e.activation(v, &e.part.Batch)}
	if value := &e.plan.values[v]; value.Variable {
		c.Offsets = e.part.Inputs[value.feature].Offsets
	}
	return c
}

// infer runs the model from a node on, without randomness, and returns its first output. The
// cache may be nil.
func (e *executor) infer(from int, cache *kvCache) []float32 {
	model := &e.step.nets[0]
	model.pass = pass{e: e, net: model, batch: &e.part.Batch, params: e.params, cache: cache, predicts: true}
	if c := e.plan.chunked; c != nil && e.mem.acts[c.node.out] == nil { // trainers seldom predict
		e.mem.acts[c.node.out] = e.mem.arena.Float32(e.mem.maxRows * e.plan.values[c.node.out].size)
	}
	if cache != nil {
		model.pass.mask = cache.wanted
	}
	clear(model.layerLoss)
	model.apply(from, true, allLayers)
	return e.activation(e.plan.nets[0].output, &e.part.Batch)
}

// bind makes the inputs of a batch those of the model.
func (e *executor) bind(b *Batch) {
	for i, c := range b.Inputs {
		e.mem.acts[i] = c.F32
	}
}

// run applies the recipe to a batch, and adds losses and metrics to sums. If the batch has more
// rows than the executor was made for, some lanes are computed after the others. That changes no
// bit, because sums over rows are computed lane by lane anyway.
func (e *executor) run(b *Batch, sums *accumulator, train bool) error {
	for from, to := 0, 0; from < len(b.Lanes); from = to {
		for to = from + 1; to < len(b.Lanes) && b.Rows[to+1]-b.Rows[from] <= e.mem.maxRows; {
			to++
		}
		if to < len(b.Lanes) && e.plan.towers != nil {
			return fmt.Errorf("nn: contrastive needs all %d rows at once, but the executor was made for %d", b.Len(), e.mem.maxRows)
		}
		if train {
			if err := e.back.turn(b, from, to); err != nil {
				return err
			}
		}
		e.part.cut(e.plan, b, from, to)
		e.step.rowsBefore, e.step.allRows = b.Rows[from], b.Len()
		if err := e.step.run(sums, train); err != nil {
			return err
		}
	}
	return nil
}

// activation returns value v for the records of a batch.
func (e *executor) activation(v int, b *Batch) []float32 {
	value := &e.plan.values[v]
	return e.mem.acts[value.root][:value.elements(b)]
}

// gradient returns the gradient with respect to value v, or nil if there is none.
func (e *executor) gradient(v int, b *Batch) []float32 {
	value := &e.plan.values[v]
	if e.mem.gradients[value.root] == nil {
		return nil
	}
	return e.mem.gradients[value.root][:value.elements(b)]
}
