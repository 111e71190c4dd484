// Package nn trains neural networks. The result has the same bits however the work
// is divided among machines.
//
// # Terms
//
//	recipe   decides what a step does with a batch: which network runs on what, and
//	         what the loss compares
//	node     one entry of a job's model: a layer with its fields and its inputs
//	value    the data on one edge of the graph; its shape is that of one record
//	feature  a named input of a record
//	lane     one of V fixed slices of every batch; a trainer computes some of them
//	bucket   a part of the flat gradient that is handed to the ring at once
//	stats    the small numbers of a step (losses, maxima, counts), V x K words
//
// # Types
//
//	Plan        a network with known shapes, fitted to its data; plain data
//	Parameters  the named tensors of a model; layers refer to them, so they can be tied
//	Executor    activations; runs a Plan on Parameters, which many executors may share
//	Evaluator   the loss and metrics of a dataset, computed by an Executor
//	Trainer     connects these with a gradient and an optimizer
//
// Inference needs only Parameters and an Executor.
//
// # Records
//
// A record has named features and targets, each a Column of a Batch. A feature of variable length
// is packed, so padding costs no computation and no result depends on the maximum length: see
// SequenceMode. Every Output has a loss that is divided by its number of terms in the global
// batch. The deprecated fields of Input and Batch are translated in spec_unnamed.go.
//
// Layers find a sequence by its first position and its length, so a fixed length is a special case
// of a packed one. A text without a name in data.inputs has a fixed length, and flatten or batch_norm
// see its padding; Padding tells the other layers which positions are real.
//
// With the contrastive loss the model is one tower, which is applied to every feature: see
// plan_towers.go.
//
// # A step
//
//	Gradient   runs the recipe: forward and backward for the local lanes. Buckets
//	           become final in turn, those of the last layers first, so that they
//	           can be summed while the backward pass continues.
//	(the caller sums Buckets and Stats over all ranks)
//	Commit     checks the sums, divides them by the weight of the batch, clips the
//	           gradient and updates the parameters
//
// Before Commit no replicated state changes, so a step can be discarded and repeated
// at any time.
//
// # Exact sums
//
// All local lanes run as one batch, because each row of a forward pass is independent
// of the others. Sums over rows are computed lane by lane. Float addition is not
// associative, so each lane's gradient g becomes an integer
//
//	q = round(g * 2^k),   k = 30 - ceil(log2(V*uses)) - e,   |g| < 2^e
//
// These integers can be added in any order without overflow. Each parameter tensor
// has its own exponent e, which is replicated and follows the largest |g| of the
// previous step. When a gradient reaches 2^e, all ranks repeat the step with a higher e.
//
// Ranks may exchange sums of 16 or 8 bits instead. The largest gradient of a lane is then
// 32767/V or 127/V, and lanes use stochastic rounding, which is unbiased: see Spec.GradientBits
// and quantizer.
//
// # Metrics
//
// Package internal/metric defines the metrics by their statistics. Commit returns the metrics of
// its step and adds the statistics to those of the epoch: see EpochResult.
//
// # Evaluations
//
// To measure the model, call ResetEval, then Evaluate for every batch, sum EvalStats
// over the ranks, and call EvalResult. Evaluated then lets the result lower the
// learning rate, end training, or mark the parameters as the best so far. What it
// records is part of the replicated state.
//
// # Cost
//
// Activations and their gradients share memory by lifetime: see memoryPlan. For each row of its
// largest batch, inference holds the few that are in use at once, and training also those that the
// backward pass reads and cannot recompute cheaply. For P trained parameters a
// trainer adds P for each slot of the optimizer, P for a moving average, P for the best evaluation
// if the job restores it, and P of gradients (of a large embedding only the rows of a batch: see sparseSums).
// A frozen parameter costs only itself: trainers share those of
// Plan.StartFrom, and bfloat16 weights stay 2 bytes each. Attention needs memory linear in the
// length of a sequence, and the logits of a large vocabulary exist only in chunks: see sdpa and
// chunkedHead. A step allocates nothing, except that attention's scratch memory grows with the
// longest sequence so far.
//
// # Files
//
//	spec_…       what job files can say: fields and their check, records, errors
//	layer_…      the layers, and their view of a batch: Pass
//	loss_…, metric_…, optimizer, schedule_…, recipe_…
//	             the rest of the catalogue; Step and Network are the view of recipes
//	plan_…       from a Spec to a Plan: shapes, outputs, fused layers, the memory plan
//	exec_…       the Executor: forward and backward passes, evaluation, sampling, text
//	train_…      the Trainer: exact gradients, the optimizer, local steps, state
//	internal/optim   the update rules of the optimizers
//	internal/quant   quantization and packing of sums
//
// A new layer, loss, optimizer, schedule, metric or recipe needs a function that
// returns its kind, and a line in spec_catalogue.go.
package nn
