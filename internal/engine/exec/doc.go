// Package exec runs a plan on batches: the forward pass, the losses and the backward pass.
//
// An Executor owns the activations, and reads a store of parameters that other executors may share. A recipe, such as
// supervised training, drives the executor through its Step and Networks. A Pass gives each layer access to its
// buffers. In training, the executor adds the gradients of the parameters to a training.Gradient. It announces each
// bucket (a part of that gradient) as soon as it is final, so that the all-reduce can overlap with the backward pass.
//
// A batch consists of lanes, the fixed slices into which a job splits the records of a step. The executor runs as many
// lanes at once as its memory allows, and the remaining lanes in further turns. The result is the same either way,
// because the output for a record does not depend on the rest of the batch, and sums over records are computed lane by
// lane. Layers and losses that need the whole batch, such as batch_norm, require all of a rank's lanes to fit at once.
//
// Three optimizations save memory or time without changing any result: the logits of a large vocabulary are computed in
// chunks (chunked.go), the outputs of leading frozen layers can be cached for each record (cache.go), and a KVCache
// continues a text without recomputing it (kvcache.go). A prompt that many records begin with can be computed only
// once per step (prefix.go), which changes the rounding of the gradient. A step allocates no memory.
package exec
