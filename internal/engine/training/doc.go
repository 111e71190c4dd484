// Package training holds the parts of a trainer's state. Package nn connects them into a Trainer, and describes a
// training step from beginning to end.
//
//	Gradient   the sum of the gradients of all lanes, as integers with one shared exponent per parameter
//	Stats      the losses, metrics and gradient maxima of a step, which ranks exchange along with the gradient
//	Optimizer  the state of the update rules, gradient clipping, and the moving average of the parameters
//	Committer  updates the running statistics of layers such as batch_norm
//	Monitor    early stopping and the plateau schedule
//
// # Terms
//
// A job splits every batch into a fixed number V of slices, which are called lanes. A rank is one of the workers that
// train the job, and its local lanes are the lanes that it computes. A word is an int32. A slot is an array that an
// optimizer keeps for a parameter, such as Adam's first moment.
//
// # Why the result does not depend on the number of workers
//
// Floating-point addition is not associative, so a float sum over the lanes would depend on which rank computes which
// lanes. Instead, the gradient of each lane is multiplied by a power of two that all ranks agree on, and is rounded to
// integers. Integer addition is associative, so the ranks can add these integers in any order and always get the same
// sum. The comment at the top of gradient.go explains this with an example, and exponents.go shows how the power of two
// is chosen.
//
// All state is replicated on every rank, and everything after the all-reduce is deterministic, so the replicas stay
// bit-identical. The only part of an update that is divided among the ranks is the orthogonalization of Muon (see
// [Directions]). Its results are rounded in the same way for any number of ranks, and are gathered before the state
// changes.
package training
