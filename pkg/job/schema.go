package job

import (
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Schema returns the fields of a job file, in the order in which they are documented. Decode validates files against
// this schema. Both docs/reference/job/fields.md and JSONSchema are generated from it.
//
// To add a field, add a line here and a line where Decode fills in the Spec.
func Schema() []nn.Field {
	return []nn.Field{
		{Name: "name", Type: nn.TypeText, Required: true, Summary: "a short identifier; job ids and file names begin with it"},
		{Name: "version", Type: nn.TypeText, Values: defaults.Releases(),
			Summary: "the release whose defaults, readers of data and numerics the job has; by default the newest, or 0.7 for a job that leaves no setting open"},
		{Name: "edition", Type: nn.TypeInteger, Min: bound(edition.First),
			Summary: "replaces the numerics that follow from `version`"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1 << 64),
			Summary: "seeds weight initialization, dropout, augmentation and shuffling"},
		{Name: "priority", Type: nn.TypeInteger, Default: 0, Min: bound(-1000), Max: bound(1000),
			Summary: "jobs of higher priority start first, and take the workers of running jobs, which are suspended if need be"},
		{Name: "epochs", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e6),
			Summary: "passes over the training data"},
		{Name: "steps", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e9),
			Summary: "ends the job after this many updates, if need be in the middle of an epoch"},
		{Name: "global_batch", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1 << 20),
			Summary: "records per step, summed over all workers"},
		{Name: "lanes", Type: nn.TypeInteger, Default: 8, Min: bound(1), Max: bound(1024),
			Summary: "fixed slices of the global batch; part of the result, and the largest number of workers that the job can use"},
		{Name: "scale", Type: nn.TypeMapping, Fields: scaleFields(),
			Summary: "plans the job for a cluster: chooses the batch, lanes, learning rate, warm-up, length and communication that reach the quality of the one-machine job soonest, as far as the job does not name them"},
		{Name: "shuffle", Type: nn.TypeText, Default: "global", Values: []string{"global", "lane", "none"},
			Summary: "global divides the records among the lanes anew in every epoch; lane keeps each in its lane, so that a worker caches the output of frozen layers for its own records only; none keeps the order of the data"},
		{Name: "preshuffle", Type: nn.TypeBoolean, Default: false,
			Summary: "stores the training records in a fixed random order, unless `shuffle` is none, because an epoch shuffles only the shards and windows of 64 MiB. From version 0.9 on, data that exceed a window get true"},
		{Name: "drop_last", Type: nn.TypeBoolean, Default: false, Summary: "skips the last batch of an epoch if it is short"},
		{Name: "draws", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e6),
			Summary: "the training data are this many epochs of equal size, such as augmented copies; the job uses them in turn"},
		{Name: "feed", Type: nn.TypeMapping, Fields: feedFields(),
			Summary: "set by `lockstep.torch.fit`: the client sends the batches while the job trains. `data.train` is then only a sample of their arrays, and `global_batch` the size of the largest"},
		{Name: "arithmetic", Type: nn.TypeText, Default: "exact", Values: []string{"exact", "fast"},
			Summary: "exact is bit-identical for any number of workers; fast all-reduces gradients as float32"},
		{Name: "gradients", Type: nn.TypeText, Default: "int32", Values: []string{"int32", "int16", "int8", "int4"},
			Summary: "the sums of gradients that workers exchange: int16, int8 and int4 take about a half, a quarter and a seventh of the bytes; needs exact arithmetic"},
		{Name: "precision", Type: nn.TypeText, Default: "float32", Values: []string{"float32", "int8", "mixed"},
			Summary: "int8 quantizes the frozen weights of dense, attention and conv2d layers, and the inputs of their products, which saves memory and time; mixed also trains wide layers with int8 products and float32 weights; both are bit-identical on every CPU. Some wide transformers that are pretrained or planned with scale get mixed by default"},
		{Name: "data", Type: nn.TypeFormat, Required: true, Summary: "the training and test records"},
		{Name: "augment", Type: nn.TypeAugmentations, Summary: "random changes to the training records, drawn anew each time a record is used"},
		{Name: "model", Type: nn.TypeLayers, Required: true, Summary: "the layers in the order of computation, or `auto`, the default for tables and image folders"},
		{Name: "start", Type: nn.TypeMapping, Fields: startFields(), Summary: "pretrained weights, for fine-tuning"},
		{Name: "recipe", Type: nn.TypeRecipe, Summary: "the computation of a training step; supervised learning by default"},
		{Name: "groups", Type: nn.TypeMappings, Fields: nn.GroupFields(),
			Summary: "parameter groups with a learning rate and weight decay of their own, or frozen"},
		{Name: "loss", Type: nn.TypeLoss, Summary: "the function that training minimizes"},
		{Name: "outputs", Type: nn.TypeMappings, Fields: outputFields(),
			Summary: "replaces `loss` and `metrics` in a model with several outputs; training minimizes the weighted sum of their mean losses"},
		{Name: "optimizer", Type: nn.TypeOptimizer, Required: true, Summary: "the rule that updates the parameters from their gradients"},
		{Name: "schedule", Type: nn.TypeSchedule, Summary: "the learning rate over time; constant by default"},
		{Name: "local_steps", Type: nn.TypeMapping, Fields: nn.LocalStepsFields(),
			Summary: "for slow networks (DiLoCo): every lane trains by itself for some steps, before the lanes are combined; by default they are combined in every step"},
		{Name: "early_stop", Type: nn.TypeMapping, Fields: nn.EarlyStopFields(),
			Summary: "early stopping: ends the job when its evaluations stop improving"},
		{Name: "shared_prefix", Type: nn.TypeMapping, Fields: prefixFields(),
			Summary: "for a language model: the tokens with which the records begin, such as a system prompt, which a step computes only once. From version 0.11 on, a job without this field gets it if that saves time and needs little more memory"},
		{Name: "calibrate", Type: nn.TypeBoolean, Default: false,
			Summary: "after training, fits the confidence of a classifier by temperature scaling, or the width of `quantile` intervals by conformal calibration"},
		{Name: "score_answers", Type: nn.TypeInteger, Min: bound(0), Max: bound(1e5),
			Summary: "for a language model: after training, the start model and the tuned one answer a random sample of this many of the test or else the validation records, " +
				"and the answers are scored; the model file keeps the scores, but none of the answers"},
		{Name: "metrics", Type: nn.TypeMetrics, Summary: "metrics to report beside the loss"},
		{Name: "workers", Type: nn.TypeMapping, Fields: workersFields(), Default: map[string]any{},
			Summary: "the number of workers, and their use of memory"},
		{Name: "checkpoint", Type: nn.TypeMapping, Fields: checkpointFields(), Default: map[string]any{},
			Summary: "when the training state is saved"},
	}
}

func outputFields() []nn.Field {
	return []nn.Field{
		{Name: "from", Type: nn.TypeText, Required: true, Summary: "the name of the layer or block that predicts the target"},
		{Name: "target", Type: nn.TypeText, Summary: "the column of `data.target` to predict, if there are several"},
		{Name: "loss", Type: nn.TypeLoss, Required: true, Summary: "compares the layer's output with the target"},
		{Name: "weight", Type: nn.TypeNumber, Default: 1.0, Above: bound(0), Summary: "multiplies the mean loss"},
		{Name: "mask", Type: nn.TypeText, Summary: "a column with the weight of the target in each row; 0 leaves it out of this output's loss and metrics, as a missing target does"},
		{Name: "metrics", Type: nn.TypeMetrics, Summary: "reported under the layer's name, as in `rating/rmse`"},
	}
}

const defaultVerify = 0.01

func workersFields() []nn.Field {
	return []nn.Field{
		{Name: "min", Type: nn.TypeInteger, Default: 1, Min: bound(1), Max: bound(1024),
			Summary: "the job waits until this many workers are free"},
		{Name: "max", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "the job uses at most this many workers; by default one per lane"},
		{Name: "prefer", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "the job takes this many workers if they are free, even if their communication slows it; by default 1, or 3 if verify is raised"},
		{Name: "labels", Type: nn.TypeTexts,
			Summary: "on a cluster, only workers with all these labels get the job and its data"},
		{Name: "records", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1 << 20),
			Summary: "gradient accumulation: a worker computes at most this many records at once, some of its lanes after the others; 0 lets the worker choose by the size of the activations and its memory"},
		{Name: "features", Type: nn.TypeInteger, Default: 256, Min: bound(0), Max: bound(1 << 20),
			Summary: "MiB in which a worker caches the output of frozen layers, to compute it once and not in every epoch; 0 caches nothing"},
		{Name: "verify", Type: nn.TypeNumber, Default: defaultVerify, Min: bound(0), Max: bound(1),
			Summary: "fraction of the steps whose lanes a second worker recomputes, to catch a machine that computes wrongly; 1 verifies every lane and doubles the work"},
	}
}

func checkpointFields() []nn.Field {
	return []nn.Field{
		{Name: "every", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "steps from one checkpoint to the next; 0 saves by time, at least about every ten minutes, and a small model after every epoch"},
		{Name: "keep", Type: nn.TypeInteger, Default: 3, Min: bound(1), Max: bound(1000),
			Summary: "the number of checkpoints that every worker keeps, the newest ones"},
	}
}

func bound(v float64) *float64 { return &v }

// Catalogue lists all layers, losses, data formats and other components that a job file can use, in the order in which
// they are documented. The reader's custom kinds come first, followed by the catalogues of packages nn and dataset.
func (r Reader) Catalogue() []nn.Entry {
	all := slices.Concat(r.Kinds.Entries(), builtInEntries())
	for i := range all {
		if all[i].Fields == nil {
			all[i].Fields = []nn.Field{} // an empty list in JSON, not null
		}
	}
	return all
}

func builtInEntries() []nn.Entry {
	return slices.Concat(nn.Catalogue(), nn.Blocks(), []nn.Entry{pretrainedEntry()}, dataset.Catalogue())
}

// sharedEntries caches the built-in catalogue, which callers must not modify. Building the catalogue takes longer than
// decoding a job, and resolving a job decodes it dozens of times.
var sharedEntries = sync.OnceValue(builtInEntries)

// sharedCatalogue returns the same entries as [Reader.Catalogue], but uses the cached built-in entries. The caller must
// not modify the result.
func (r Reader) sharedCatalogue() []nn.Entry {
	if own := r.Kinds.Entries(); len(own) > 0 {
		return slices.Concat(own, sharedEntries())
	}
	return sharedEntries()
}
