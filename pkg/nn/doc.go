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
//	q = round(g * 2^k),   k = 30 - ceil(log2(V*uses)) - e
//
// These integers can be added in any order. Each parameter tensor has its own exponent e, which
// is replicated. A probe of a few records estimates it (Trainer.Probing). Afterwards it rises at once
// with the largest |g| of a step, and falls by one in 16 steps. If the largest |q| of the lanes add
// up to 2^31, the sum may have overflowed, and all ranks repeat the step with a higher e.
//
// Ranks may exchange sums of about 16, 8 or 4 bits instead. Lanes then use stochastic rounding, which is
// unbiased, and e follows the width of the last sums: see Spec.GradientBits and Bucket.Bits.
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
// Activations and their gradients share memory by lifetime. For each row of its
// largest batch, inference holds the few that are in use at once, and training also those that the
// backward pass reads and cannot recompute cheaply. For P trained parameters a
// trainer adds P for each slot of the optimizer, P for a moving average, P for the best evaluation
// if the job restores it, and P of gradients (of a large embedding only the rows of a batch).
// A frozen parameter costs only itself: trainers share those of
// Plan.StartFrom, and bfloat16 weights stay 2 bytes each. With Spec.Int8 they take one byte, and their originals may
// stay in a file. Attention needs memory linear in the
// length of a sequence, and the logits of a large vocabulary exist only in chunks.
// A step allocates nothing, except that attention's scratch memory grows with the
// longest sequence so far.
//
// # Packages
//
// Each uses only those above it. This one adds the recipes and the Trainer, and names the types of the
// others that programs need.
//
//	internal/schema     what job files can say: fields and their check, blocks, errors
//	internal/record     records and batches
//	internal/layer      the layers, and their view of a batch
//	internal/objective  losses and metrics; internal/metric has their statistics
//	internal/graph      from a Spec to a plan: shapes, outputs, fused layers, memory
//	internal/training   exact gradients and the optimizer; internal/optim and internal/quant compute
//	internal/exec       forward and backward passes
//
// Package op writes layers and losses as Go functions.
package nn
