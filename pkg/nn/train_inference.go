package nn

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"

// Executor returns the trainer's executor. Outside of Gradient it runs the model: the moving
// average of the parameters if the job has one.
func (t *Trainer) Executor() *Executor { return t.exec }

// Parameters returns the store that ParamTensors shows. It changes when the trainer does.
func (t *Trainer) Parameters() *Parameters { return &Parameters{t.model(), t.plan} }

// Predict calls Executor.Predict.
func (t *Trainer) Predict(b *Batch, rows int) ([]float32, error) { return t.exec.Predict(b, rows) }

// Sample calls Executor.Sample.
func (t *Trainer) Sample(seed uint64, first, rows int) ([]float32, error) {
	return t.exec.Sample(seed, first, rows)
}

// Decode calls Executor.Decode.
func (t *Trainer) Decode(z []float32, rows int) ([]float32, error) { return t.exec.Decode(z, rows) }

// Reconstruct calls Executor.Reconstruct.
func (t *Trainer) Reconstruct(b *Batch) (seen, made []float32, err error) {
	return t.exec.Reconstruct(b)
}

// KeepFeatures makes the trainer cache the features of the records named by Batch.Records,
// for train records in training and test records in evaluations, in the given number of
// bytes. Features that do not fit are computed each time. Pass 0 records where the
// records differ in every epoch, as with augmentation. The results have the same bits
// either way.
func (t *Trainer) KeepFeatures(bytes, train, test int64) {
	t.exec.run.Cache.Allocate(t.exec.run, bytes, train, test)
}

// ResetEval starts an evaluation: see Evaluator.
func (t *Trainer) ResetEval() { t.eval.Reset() }

// Evaluate calls Evaluator.Add.
func (t *Trainer) Evaluate(b *Batch) error { return t.eval.Add(b) }

// EvalStats calls Evaluator.Stats.
func (t *Trainer) EvalStats() []int32 { return t.eval.Stats() }

// EvalResult calls Evaluator.Result.
func (t *Trainer) EvalResult() (loss float64, metrics []float64, err error) { return t.eval.Result() }

// EvalFinite is Finite for the current evaluation and EvalStats.
func (t *Trainer) EvalFinite() bool { return graph.AllFinite(t.eval.sums.LaneTotals) }

// CountClasses calls Evaluator.CountClasses.
func (t *Trainer) CountClasses() *Confusion { return t.eval.CountClasses() }

// Evaluated records the result of the evaluation after an epoch, for early stopping and
// for schedules that depend on it. All ranks call it at the same point with the same
// numbers, those of EvalResult. It changes the State.
func (t *Trainer) Evaluated(loss float64, metrics []float64) Verdict {
	return t.monitor.Record(loss, metrics, t.opt.Model())
}

// OnModel calls do while evaluations measure the parameters that ParamTensors returns.
// With early stopping those may be older than the last.
func (t *Trainer) OnModel(do func() error) error {
	e := t.exec
	params, cached := e.run.Params, e.run.Cache.Test
	e.run.Params, e.run.Cache.Test = t.model(), nil // do may evaluate other records
	defer func() { e.run.Params, e.run.Cache.Test = params, cached }()
	return do()
}
