// Package layer implements the layers that networks are built from. [Kinds] lists them.
//
// A layer is set up in two steps. First the planner fits a [LayerKind] to a [Site], which holds the layer's settings
// from the job file and the shapes of its inputs. "Fitting" means checking those settings and inferring shapes, not
// training. The result is a [Fitted]: the layer itself, its parameters, and the sizes of the buffers that it needs.
// Then the executor allocates the buffers and calls the layer with a [Pass], which gives access to them. A layer
// depends on neither the planner nor the executor.
//
// Most layers are composed of primitive operations, from which their backward pass and their ONNX export are derived.
// See scale.go for a short example. Layers with kernels of their own implement Forward and Backward by hand, as in
// dense.go. The optional interfaces in traits.go and saved.go let the planner fuse layers and reuse their memory.
//
// # Terms
//
//   - A record is one training example.
//   - A lane is one of a job's fixed slices of every global batch. A worker computes some of the lanes, its local lanes.
//     Layers compute parameter gradients lane by lane, so that the result does not depend on which worker has which lane.
//   - A rank is one of the workers that take part in the all-reduce.
//   - A word is an int32 that the ranks sum in an all-reduce. If only one rank writes a word and the others leave it 0,
//     the sum acts as an all-gather, so the word can also carry the bits of a float32.
//   - Packed sequences are sequences of variable length that are stored one after another, without padding.
package layer
