package nn

// lossKinds lists the losses.
func lossKinds() []lossKind {
	return []lossKind{crossEntropyKind(), binaryKind(), hingeKind(), divergenceKind(), mseKind(), maeLossKind(), huberKind(), quantileKind(), ctcKind(), contrastiveKind(),
		customLossKind()}
}

// metricKinds lists the metrics.
func metricKinds() []metricKind {
	return []metricKind{accuracyKind(), topKKind(), precisionKind(), recallKind(), f1Kind(), microF1Kind(), rocAUCKind(), perplexityKind(),
		maeKind(), rmseKind(), r2Kind(), coverageKind(), retrievalKind()}
}
