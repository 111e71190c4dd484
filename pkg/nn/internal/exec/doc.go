// Package exec runs a plan on batches: forward, the losses, and backward.
//
// An Executor owns the activations, and reads a store of parameters that others may share. A recipe drives
// its Step and Networks; a Pass shows each layer its buffers. In training, the executor adds to a
// training.Gradient and announces its buckets as they become final.
//
// The logits of a large vocabulary exist only in chunks, the outputs of frozen layers may be cached
// by record, and a KVCache continues a text. None of these changes a bit. A step allocates nothing.
package exec
