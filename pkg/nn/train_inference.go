package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// Executor returns the trainer's executor, for inference. If the job keeps a moving average of the parameters, the
// executor uses that average outside of Gradient.
func (t *Trainer) Executor() *Executor { return t.exec }

// Parameters returns the parameters that would be saved as the model (see ParamTensors). They are not a copy, so they
// change as training continues.
func (t *Trainer) Parameters() *Parameters { return &Parameters{t.model(), t.plan} }

// Predict calls Executor.Predict.
func (t *Trainer) Predict(b *Batch, rows int) ([]float32, error) { return t.exec.Predict(b, rows) }

// Sample calls Executor.Sample.
func (t *Trainer) Sample(seed uint64, first, rows int) ([]float32, error) {
	return t.exec.Sample(seed, first, rows)
}

// Reconstruct calls Executor.Reconstruct.
func (t *Trainer) Reconstruct(b *Batch) (seen, made []float32, err error) {
	return t.exec.Reconstruct(b)
}

// KeepFeatures makes the trainer cache the output of the model's leading frozen layers, keyed by the ids in
// Batch.Records. The arguments train and test limit the number of cached records for training and for evaluations, and
// bytes limits the total size. The features of records that do not fit are computed each time.
//
// Pass 0 for records that differ in every epoch, as they do with augmentation. The cache does not change any result.
func (t *Trainer) KeepFeatures(bytes, train, test int64) {
	t.exec.run.Cache.Allocate(t.exec.run, bytes, train, test)
}

// OnRecords runs the callback, during which Evaluate and Predict take the ids in Batch.Records to refer to the given
// dataset. They then use the features that KeepFeatures has cached for that dataset.
func (t *Trainer) OnRecords(source exec.Source, do func() error) error {
	cache := &t.exec.run.Cache
	before := cache.Source
	cache.Source = source
	defer func() { cache.Source = before }()
	return do()
}

// ResetEval starts a new evaluation. It calls Evaluator.Reset.
func (t *Trainer) ResetEval() { t.eval.Reset() }

// Evaluate calls Evaluator.Add.
func (t *Trainer) Evaluate(b *Batch) error { return t.eval.Add(b) }

// EvalStats calls Evaluator.Stats.
func (t *Trainer) EvalStats() []int32 { return t.eval.Stats() }

// EvalResult calls Evaluator.Result.
func (t *Trainer) EvalResult() (loss float64, metrics []float64, err error) { return t.eval.Result() }

// EvalFinite reports whether all losses and metrics that this rank has accumulated in the current evaluation are
// finite.
func (t *Trainer) EvalFinite() bool { return graph.AllFinite(t.eval.sums.LaneTotals) }

// Decide calls Evaluator.Decide.
func (t *Trainer) Decide(d *metric.Decisions) { t.eval.Decide(d) }

// CountClasses calls Evaluator.CountClasses.
func (t *Trainer) CountClasses() *Confusion { return t.eval.CountClasses() }

// Evaluated records the result of the evaluation after an epoch, for early stopping and for the plateau schedule. It
// changes the State, so all ranks must call it at the same point, with the numbers that EvalResult returned.
func (t *Trainer) Evaluated(loss float64, metrics []float64) training.Verdict {
	return t.monitor.Record(loss, metrics, t.opt.Model())
}

// OnModel switches the trainer's executor to the parameters that would be saved as the model (see ParamTensors), runs
// the callback, and switches back. With early stopping, these may be the best parameters instead of the latest ones.
func (t *Trainer) OnModel(do func() error) error {
	e := t.exec
	params := e.run.Params
	e.run.Params = t.model()
	defer func() { e.run.Params = params }()

	// The callback may evaluate other records than the cached ones, so it must state which records it reads.
	return t.OnRecords(exec.OtherRecords, do)
}
