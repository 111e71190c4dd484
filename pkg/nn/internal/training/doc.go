// Package training holds the parts of a trainer's state. Package nn connects them, and explains a step.
//
//	Gradient   the exact sums of the lanes' gradients, with their exponents; sparse and quantized forms
//	Stats      the small numbers of a step, which ranks exchange beside the gradient
//	Optimizer  the slots of the update rules, clipping, and the moving average
//	Committer  the running statistics of layers
//	Monitor    early stopping and the plateau schedule
package training
