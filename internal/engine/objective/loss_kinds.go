package objective

// Losses lists the losses.
func Losses() []lossKind {
	return []lossKind{crossEntropyKind(), BinaryKind(), hingeKind(), divergenceKind(), mseKind(), maeLossKind(), huberKind(), quantileKind(), ctcKind(), ContrastiveKind(),
		multinomialKind(), customLossKind()}
}

// Metrics lists the metrics.
func Metrics() []metricKind {
	return append([]metricKind{accuracyKind(), topKKind(), precisionKind(), recallKind(), f1Kind(), microF1Kind(), rocAUCKind(), averagePrecisionKind(),
		perplexityKind(), maeKind(), rmseKind(), r2Kind(), spearmanKind(), coverageKind(), retrievalKind()}, append(topListKinds(), entityKinds()...)...)
}
