// Package metric computes evaluation metrics from sufficient statistics, so that a result does not depend on how the
// rows are divided into batches. The metrics are defined as in scikit-learn with sample_weight. A metric that is
// undefined for the given rows is NaN.
//
// # Statistics
//
// A [Metric] accumulates the rows of a [Batch] into a few float64 statistics, and computes its value from those. The
// statistics of two sets of rows are combined by adding them. The exception is [R2], which has a Merge method.
//
// ROC AUC, average precision and Spearman's correlation cannot be computed exactly from statistics of fixed size. Each
// is a [Ranker] with two implementations. A [Ranking] is exact, but keeps 8 bytes for every row. A [Summary] has a
// bounded size, and is exact for up to MaxBins distinct scores or, for Spearman's correlation, MaxPairs rows.
package metric
