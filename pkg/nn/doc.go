// Package nn trains neural networks. The result has the same bits however the work
// is divided among machines.
//
// # Terms
//
//	recipe   decides what a step does with a batch: which network runs on what, and
//	         what the loss compares
//	node     one entry of a job's model: a layer with its fields and its inputs
//	value    the data on one edge of the graph; its shape is that of one record
//	plan     a network with known shapes, parameters and buffers; plain data
//	trainer  a plan with memory: parameters, activations, gradients, optimiser slots
//	lane     one of V fixed slices of every batch; a trainer computes some of them
//	bucket   a part of the flat gradient that is handed to the ring at once
//	stats    the small numbers of a step (losses, maxima, counts), V x K words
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
// 32767/V or 127/V, and lanes round at random, so that small gradients count on average:
// see Spec.GradientBits.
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
// For P parameters and A activations per record, a trainer holds P parameters, P
// for each slot of the optimiser, P for the best evaluation if the job restores it,
// 2P of gradients (integers and floats; P in fast arithmetic), and about 2A floats
// for each row of its largest batch. A step allocates nothing.
//
// # Files
//
//	spec_…       what job files can say: fields and their check, records, errors
//	layer_…      the layers, and their view of a batch: Pass
//	loss_…, metric_…, optimizer_…, schedule_…, recipe_…
//	             the rest of the catalogue; Step and Network are the view of recipes
//	plan_…       from a Spec to a Plan: shapes, fused layers, memory for gradients
//	train_…      the Trainer: gradients, exact sums, updates, evaluations, state
//	use_…        trained models: predictions, samples, text
//
// A new layer, loss, optimiser, schedule, metric or recipe needs a function that
// returns its kind, and a line in spec_catalogue.go.
package nn
