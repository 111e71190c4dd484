// Package objective implements the losses and metrics that a job can select. [Losses] and [Metrics] list them.
//
// Each loss or metric is set up ("fitted") for a [LossSite], which describes the shape of a network output and its
// target. A loss then works row by row on a [LossPass], where a row is one record, or one position of a record that has
// a target at every position. Most built-in losses are composed of primitive operations, from which their gradients are
// derived. The same holds for the custom losses that a job defines.
//
// Package metric implements the statistics behind the metrics.
package objective
