// Package nn defines, trains and runs neural networks. Training is deterministic: the result is bit-identical however
// the work is divided among machines.
//
// # Terms
//
//	record   one example of a dataset, with named features and targets
//	feature  a named input of a record
//	lane     one of the V fixed slices into which a job splits every batch
//	rank     one of the workers that train a job; the lanes that it computes are its local lanes
//	node     one entry of a job's model: a layer with its fields and its inputs
//	value    the data on one edge of the graph; its shape is the shape for one record
//	recipe   what a step does with a batch: which network runs on which input, and what the
//	         loss compares; for example supervised learning or a GAN
//	bucket   a part of the flat gradient that is passed to the all-reduce in one piece
//	stats    the losses, metrics, counts and gradient maxima of a step, stored per lane
//	word     an int32, the unit in which ranks exchange stats
//
// # Types
//
//	Spec --fit to the data--> Plan
//	                            |
//	                            v
//	Batch ----------------> Executor ----reads----> Parameters
//	                            | backward              ^
//	                            v                       | updates
//	                         gradient --all-reduce--> optimizer
//
// A [Plan] is a network whose shapes have been fitted to a dataset. It is plain data. [Parameters] holds the named
// tensors of a model. Layers only refer to these tensors, so several layers can share one. An [Executor] owns the
// activations, and runs a Plan on Parameters. Inference needs nothing else, and many executors can share the same
// Parameters.
//
// An [Evaluator] uses an Executor to compute the loss and the metrics of a dataset. A [Trainer] connects all of these
// with a gradient and an optimizer.
//
// # A training step
//
//  1. [Trainer.Gradient] runs the forward and the backward pass for the local lanes. The buckets of the gradient
//     become final one after the other, beginning with the last layers.
//  2. The caller sums [Trainer.Buckets] and [Trainer.Stats] over all ranks. It can all-reduce the first buckets
//     while the backward pass is still running.
//  3. [Trainer.Commit] checks the sums, averages and clips the gradient, and updates the parameters.
//
// The training state does not change before Commit, so a step can be discarded and repeated at any time.
//
// # Why the result does not depend on the number of workers
//
// Three properties work together.
//
// First, the gradient of a lane is the same on any rank. Every kernel has one order of summation, which depends only on
// shapes, and never on tiling, vector width, the number of threads or the other records of the batch. A rank can
// therefore run the forward pass of all its lanes as one batch. Only sums over records, such as the gradient of a
// weight, are computed lane by lane. The few layers and losses that need the whole batch, such as batch_norm and
// contrastive, exchange data between the ranks, also in a way that does not depend on which rank has which lanes.
//
// Second, the gradients of the lanes are added as integers. Floating-point addition is not associative, so a float sum
// would depend on which rank has which lanes. Instead, each element g of a lane's gradient is converted to
//
//	q = round(g * 2^k),   k = 30 - ceil(log2(V*uses)) - e
//
// where uses counts how often a step adds to the parameter's gradient. Integer addition is exact, so the ranks can add
// these integers in any order and always get the same sum.
//
// The exponent e predicts that |g| stays below 2^e. Each parameter tensor has its own exponent, which is the same on
// all ranks. Before the first step, a trial run on a few records estimates it (see [Trainer.Probing]). Afterwards it
// rises at once when the largest |g| of a step grows, and normally falls by at most one in 16 steps. If the largest |q|
// of all lanes add up to nearly 2^31, the sum may have overflowed. All ranks then notice that, raise e and repeat the
// step, which is rare. The file internal/engine/training/gradient.go explains all this with an example.
//
// Third, every rank holds the whole training state, and everything after the all-reduce is deterministic, so the
// replicas stay identical. Only the orthogonalized updates of the Muon optimizer are divided among the ranks (see
// [Directions]). They are rounded in the same way for any number of ranks, and are gathered before the state changes.
//
// To save traffic, ranks can exchange sums of about 16, 8 or 4 bits instead of 32 (see Spec.GradientBits). Each lane is
// then quantized by itself with stochastic rounding, which is unbiased. The all-reduce packs partial sums without loss,
// and the finished sum is rounded once, so the result still does not depend on the number of ranks. In this mode e
// follows the number of bits that the last sums needed.
//
// # Layers and data
//
// Layers with a fused kernel, such as dense, attention and linear attention, have a backward pass of their own. The
// other layers and most losses are composed of primitive operations, from which they get their gradient and their ONNX
// export. Job files can use these primitives too, so a user's layer or loss is plain data in the job. Package op
// generates that data from Go functions.
//
// Sequences of variable length are packed without padding, so short sequences cost no extra work. Images have the shape
// (channels, height, width). Around depthwise convolutions the plan may store them channels-last, which does not change
// any result.
//
// # Precision
//
// With Spec.Mixed, wide layers quantize both operands of each matrix product to int8 while they train. The integer sums
// of these products are exact, so training stays deterministic. On CPUs with AMX, package tensor uses it for these
// products if a check and a timing at startup favor it.
//
// With Spec.OutlierChannels, the largest input channels of pretrained layers stay in float32. From edition 10 of the
// numerics on, it is set for jobs that start from existing weights and use int8 or mixed precision. Every trainer
// chooses the same channels by running the model on fixed random records. Checkpoints and model files list them in a
// tensor of their own.
//
// # Metrics and evaluations
//
// Each metric is computed from statistics that can be combined over lanes and steps. Commit returns the metrics of its
// step, and adds their statistics to those of the epoch (see [Trainer.EpochResult]).
//
// To evaluate the model, call ResetEval, and then Evaluate for every batch. Sum EvalStats over the ranks, and call
// EvalResult. Pass the result to Evaluated, which may lower the learning rate, end the training, or keep the parameters
// as the best so far. These decisions are part of the training state.
//
// # Memory
//
// Activations and their gradients share memory when their lifetimes do not overlap. For each record of its largest
// batch, inference holds only the few activations that are in use at once. Training also holds those that the backward
// pass reads and cannot recompute cheaply.
//
// For P trained parameters, a trainer also needs P numbers for the gradient, P for each state array of the optimizer, P
// for a moving average if there is one, and P for the best parameters if the job restores them. The gradient of a large
// embedding table holds only the rows that a batch looks up.
//
// A frozen parameter has no gradient and no optimizer state, and checkpoints refer to it by a hash. Trainers share the
// frozen parameters that were given to [Plan.StartFrom], and bfloat16 weights keep their 2 bytes each. With Spec.Int8
// they take one byte, and their original values may stay in a file.
//
// Attention needs memory linear in the length of a sequence, and the logits of a large vocabulary are computed in
// chunks. A step allocates nothing, except that the scratch memory of attention grows with the longest sequence so far.
//
// # Packages
//
// Package nn adds the recipes and the Trainer to the packages in internal/engine. Each of those imports only the ones
// above it.
//
//	schema     the fields that job files may contain, and their validation; blocks; errors
//	record     records and batches
//	layer      the layers, and their view of a batch
//	objective  losses and metrics; package metric has their statistics
//	graph      turns a Spec into a plan: shapes, outputs, fused layers, memory
//	training   integer gradients and the optimizer, built on packages optim and quant
//	exec       forward and backward passes
package nn
