package job

import (
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Schema returns the fields of a job file, in the order in which they are documented. Decode validates files against
// this schema. Both docs/reference/job/fields.md and JSONSchema are generated from it.
//
// To add a field, add a line here and a line where Decode fills in the Spec.
func Schema() []nn.Field {
	return []nn.Field{
		{Name: "name", Type: nn.TypeText, Required: true, Summary: "a short name for the job, which job IDs and file names begin with"},
		{Name: "version", Type: nn.TypeText, Values: defaults.Releases(),
			Summary: "the release of lockstep that the job was written for. It selects no defaults: a job that is not resolved gets those of the " +
				"installed release. You can leave this out"},
		{Name: "resolved", Type: nn.TypeBoolean,
			Summary: "marks a job whose settings have all been decided, as `lockstep validate --resolved` prints it. Such a job gets no defaults, " +
				"and trains the same model in every later release"},
		{Name: "edition", Type: nn.TypeInteger, Min: bound(edition.First),
			Summary: "the revision of lockstep's arithmetic that the job uses. You normally leave this out, and lockstep chooses the edition that " +
				"the job needs"},
		{Name: "seed", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1 << 64),
			Summary: "seeds weight initialization, dropout, augmentation and shuffling"},
		{Name: "priority", Type: nn.TypeInteger, Default: 0, Min: bound(-1000), Max: bound(1000),
			Summary: "the job's scheduling priority on a cluster. A job with a higher priority starts first and takes workers away from running jobs, which may suspend those jobs"},
		{Name: "epochs", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e6),
			Summary: "the number of passes over the training data"},
		{Name: "steps", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e9),
			Summary: "ends the job after this many optimizer steps, even in the middle of an epoch"},
		{Name: "global_batch", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1 << 20),
			Summary: "the batch size, in records per step across all workers"},
		{Name: "lanes", Type: nn.TypeInteger, Default: 8, Min: bound(1), Max: bound(1024),
			Summary: "the number of fixed slices (lanes) into which every batch is divided. Each worker computes whole lanes, so this is also the most " +
				"workers that the job can use. Changing it changes the trained model"},
		{Name: "scale", Type: nn.TypeMapping, Fields: scaleFields(),
			Summary: "describes a cluster, so that lockstep can tune the job for it. lockstep chooses the batch size, lanes, learning rate, warm-up, " +
				"training length and communication settings, and aims to reach the quality of the single-machine job in the shortest time. Settings that you " +
				"wrote yourself are kept, unless you list them in `scale.adjust`"},
		{Name: "shuffle", Type: nn.TypeText, Default: "global", Values: []string{"global", "lane", "none"},
			Summary: "how the training records are shuffled in each epoch. With `global`, a record can land in any lane (slice of the batch). With " +
				"`lane`, each record stays in the same lane, so a worker needs to cache the output of frozen layers only for its own records. `none` turns " +
				"shuffling off"},
		{Name: "preshuffle", Type: nn.TypeBoolean, Default: false,
			Summary: "shuffles the whole training set once before training, unless `shuffle` is `none`. The shuffle in each epoch works on blocks of " +
				"about 64 MiB or a million records, whichever is less. That is not enough to mix a large file that is sorted by class or date. lockstep turns this on for " +
				"training sets that are larger than one block"},
		{Name: "drop_last", Type: nn.TypeBoolean, Default: false, Summary: "skips the last batch of an epoch if that batch is not full"},
		{Name: "draws", Type: nn.TypeInteger, Min: bound(1), Max: bound(1e6),
			Summary: "splits the training data into this many equal parts, and trains on one part per epoch, in a cycle. Use it if your file holds " +
				"several augmented copies of a dataset, one after another"},
		{Name: "feed", Type: nn.TypeMapping, Fields: feedFields(),
			Summary: "streams the batches from the client while the job trains. `lockstep.torch.fit` fills in this field. In a streaming job, " +
				"`data.train` holds only a sample of the data, and `global_batch` is the size of the largest batch"},
		{Name: "arithmetic", Type: nn.TypeText, Default: "exact", Values: []string{"exact", "fast"},
			Summary: "how gradients are summed across workers. With `exact`, the trained model is bit-identical for any number of workers. `fast` " +
				"all-reduces the gradients as float32, which gives up that guarantee"},
		{Name: "gradients", Type: nn.TypeText, Default: "int32", Values: []string{"int32", "int16", "int8", "int4"},
			Summary: "the integer type to which gradients are quantized for the all-reduce. Compared with `int32`, the types `int16`, `int8` and " +
				"`int4` cut the network traffic to about a half, a quarter and a seventh. They require `arithmetic: exact`"},
		{Name: "precision", Type: nn.TypeText, Default: "float32", Values: []string{"float32", "int8", "int8_training", "mixed"},
			Summary: "the number format of matrix products. `int8` saves memory and time by quantizing the weights and inputs of frozen dense, " +
				"attention and conv2d layers. `int8_training` does so only in the training steps, and evaluates and predicts in float32. `mixed` is like " +
				"`int8`, but also uses int8 products in wide trained layers, whose weights stay in float32. For most wide transformers, lockstep chooses " +
				"`mixed` by default, or `int8_training` if they are frozen"},
		{Name: "data", Type: nn.TypeFormat, Required: true, Summary: "the training and test records"},
		{Name: "augment", Type: nn.TypeAugmentations, Summary: "data augmentation, which changes a training record at random each time the record is used"},
		{Name: "model", Type: nn.TypeLayers, Required: true, Summary: "the network, as a list of layers in the order of computation, or `auto` to " +
			"let lockstep choose one (the default for tables and image folders)"},
		{Name: "start", Type: nn.TypeMapping, Fields: startFields(), Summary: "loads the initial weights from a file, to fine-tune a model or to continue its training"},
		{Name: "recipe", Type: nn.TypeRecipe, Summary: "the training method, such as an autoencoder or a GAN. The default is supervised learning"},
		{Name: "groups", Type: nn.TypeMappings, Fields: graph.GroupFields(),
			Summary: "parameter groups, which give some parameters their own learning rate, weight decay or optimizer settings, or freeze them"},
		{Name: "loss", Type: nn.TypeLoss, Summary: "the function that training minimizes"},
		{Name: "outputs", Type: nn.TypeMappings, Fields: outputFields(),
			Summary: "for a model with several outputs, gives each output its own target, loss and metrics. Use it instead of the top-level `loss` and " +
				"`metrics`. Training minimizes the weighted sum of the outputs' mean losses"},
		{Name: "mean_weights", Type: nn.TypeNumbers, Min: bound(0),
			Summary: "for each output, the mean weight of a training record in the loss. lockstep measures it for a job with `data.weight` or " +
				"`class_weights`, so that a weight means the same at any batch size. Decision thresholds then use the weights too. With `[0]`, each " +
				"batch is divided by its own sum of weights, as in PyTorch"},
		{Name: "batch_norm_window", Type: nn.TypeNumber, Default: 0.0, Min: bound(0), Max: bound(1),
			Summary: "limits the running statistics of `batch_norm` to about this fraction of the steps so far, so that they fit the weights " +
				"even after a few steps. lockstep sets it for jobs that train such a layer. With 0, only the layer's `momentum` counts, as in PyTorch"},
		{Name: "optimizer", Type: nn.TypeOptimizer, Required: true, Summary: "the rule that updates the parameters from their gradients"},
		{Name: "schedule", Type: nn.TypeSchedule, Summary: "how the learning rate changes during training. By default, it is constant"},
		{Name: "local_steps", Type: nn.TypeMapping, Fields: graph.LocalStepsFields(),
			Summary: "reduces communication on slow networks, as in DiLoCo. Each lane (slice of the batch) trains its own copy of the model for a " +
				"round of several steps, and then the copies are combined. Without this field, workers all-reduce the gradients in every step"},
		{Name: "early_stop", Type: nn.TypeMapping, Fields: graph.EarlyStopFields(),
			Summary: "early stopping: ends the job when its evaluations stop improving"},
		{Name: "shared_prefix", Type: nn.TypeMapping, Fields: prefixFields(),
			Summary: "speeds up the training of a language model whose records begin with the same tokens, such as a system prompt. Each step computes " +
				"that prefix only once. lockstep turns this on by default if it saves time and needs little extra memory"},
		{Name: "calibrate", Type: nn.TypeBoolean, Default: false,
			Summary: "calibrates the model after training. A classifier's probabilities are calibrated by temperature scaling, and the intervals of " +
				"the `quantile` loss by conformal prediction"},
		{Name: "calibrate_start", Type: nn.TypeBoolean, Default: true,
			Summary: "lets `calibrate` scale the start model too, if early stopping keeps it because no epoch was better. lockstep turns this off, " +
				"so that such a model predicts as before"},
		{Name: "tune_thresholds", Type: nn.TypeBoolean,
			Summary: "chooses the decision thresholds of a multi-label classifier after training, for the best `micro_f1` on the validation set. A job " +
				"without that set uses a sample of its training records. This is the default for tables. Otherwise all thresholds are 0.5"},
		{Name: "score_answers", Type: nn.TypeInteger, Min: bound(0), Max: bound(1e5),
			Summary: "the number of held-out records on which to score a language model's generated answers, for both the original and the fine-tuned " +
				"model. The records are sampled from the test set, or from the validation set if there is no test set. The model file stores the scores, but " +
				"not the answers"},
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
		{Name: "loss", Type: nn.TypeLoss, Required: true, Summary: "the loss that compares this output with its target"},
		{Name: "weight", Type: nn.TypeNumber, Default: 1.0, Above: bound(0), Summary: "the weight of this output's loss in the total loss"},
		{Name: "mask", Type: nn.TypeText, Summary: "a column that weights each row for this output. Rows with weight 0 or without a target do not " +
			"count in this output's loss and metrics"},
		{Name: "metrics", Type: nn.TypeMetrics, Summary: "the metrics of this output. They are reported with the layer's name as a prefix, as in `rating/rmse`"},
	}
}

const defaultVerify = 0.01

func workersFields() []nn.Field {
	return []nn.Field{
		{Name: "min", Type: nn.TypeInteger, Default: 1, Min: bound(1), Max: bound(1024),
			Summary: "the job waits until this many workers are free"},
		{Name: "max", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "the maximum number of workers. The default is the number of lanes"},
		{Name: "prefer", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "the job takes this many workers if they are free, even if it would run faster on fewer. The default is 1. If you raise " +
				"`workers.verify`, the default is 3, so that two workers can outvote a faulty one"},
		{Name: "labels", Type: nn.TypeTexts,
			Summary: "on a cluster, only workers with all these labels get the job and its data"},
		{Name: "records", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1 << 20),
			Summary: "limits memory use through gradient accumulation. A worker computes at most this many records at once, which must be enough for " +
				"one lane (slice of the batch). With 0, the worker chooses a limit from the size of the activations and its memory"},
		{Name: "features", Type: nn.TypeInteger, Default: 256, Min: bound(0), Max: bound(1 << 20),
			Summary: "the size in MiB of each worker's cache for the output of frozen layers, which saves computing that output in every epoch. 0 disables the cache"},
		{Name: "verify", Type: nn.TypeNumber, Default: defaultVerify, Min: bound(0), Max: bound(1),
			Summary: "the fraction of steps that a second worker recomputes, to detect faulty hardware. A value of 1 verifies every step and doubles the work"},
	}
}

func checkpointFields() []nn.Field {
	return []nn.Field{
		{Name: "every", Type: nn.TypeInteger, Default: 0, Min: bound(0), Max: bound(1e9),
			Summary: "the number of steps between checkpoints. With 0, workers save after each epoch and about once a minute, or less often if the model is slow to save. " +
				"Even a large model is normally saved about every ten minutes"},
		{Name: "keep", Type: nn.TypeInteger, Default: 3, Min: bound(1), Max: bound(1000),
			Summary: "the number of recent checkpoints that each worker keeps"},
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
	return slices.Concat(nn.Catalogue(), schema.Blocks(), []nn.Entry{pretrainedEntry()}, dataset.Catalogue())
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
