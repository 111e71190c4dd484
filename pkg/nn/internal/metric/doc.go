// Package metric computes metrics from sufficient statistics, so that a result does not depend on
// how the rows are divided into batches. The definitions are those of scikit-learn with
// sample_weight. A metric that is undefined on its rows is NaN.
//
// # Statistics
//
// A Metric adds the rows of a Batch to a few float64s and computes its value from them. The
// statistics of two sets of rows are combined by addition, except those of R2, which has Merge.
//
// ROC AUC has no statistics of fixed size. A Ranking keeps 8 bytes for every row and is exact. A
// Histogram has a bounded size, and is exact up to MaxBins distinct scores.
package metric
