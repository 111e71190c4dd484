// Package objective holds the losses and metrics that a job can name: Losses and Metrics list them.
//
// Each is fitted to a LossSite: the shape of an output, and its target. A loss computes row by row on a
// LossPass. Most are compositions of primitive operations, as is the loss that a job composes itself.
// Package metric has the statistics behind the metrics.
package objective
