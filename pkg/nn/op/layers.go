package op

// ReLU returns max(x, 0).
func ReLU(x Value) Value { return apply("relu", x) }

// GELU returns x times the cumulative distribution function of the standard normal distribution at x.
func GELU(x Value) Value { return apply("gelu", x) }

// SiLU returns x times Sigmoid(x).
func SiLU(x Value) Value { return apply("silu", x) }

// Sigmoid returns 1 / (1 + exp(-x)).
func Sigmoid(x Value) Value { return apply("sigmoid", x) }

// Tanh returns the hyperbolic tangent.
func Tanh(x Value) Value { return apply("tanh", x) }

// Softplus returns log(1 + exp(x)).
func Softplus(x Value) Value { return apply("softplus", x) }

// Softmax returns probabilities over the last axis.
func Softmax(x Value) Value { return apply("softmax", x) }

// LogSoftmax returns the logarithm of Softmax.
func LogSoftmax(x Value) Value { return apply("log_softmax", x) }

// Dense multiplies the last axis of x by trained weights and adds a bias. In the last layer of a model, the number of
// units may be 0, in which case it is inferred from the target.
func Dense(x Value, units int, options ...Option) Value {
	if units == 0 {
		return apply("dense", x, options...)
	}
	return apply("dense", x, append([]Option{Set("units", units)}, options...)...)
}

// Conv2D convolves an image (channels, height, width) with trained square kernels.
func Conv2D(x Value, filters, kernel int, options ...Option) Value {
	return apply("conv2d", x, append([]Option{Set("filters", filters), Set("kernel", kernel)}, options...)...)
}

// Embedding looks up a trained vector for each token.
func Embedding(tokens Value, dim int, options ...Option) Value {
	return apply("embedding", tokens, append([]Option{Set("dim", dim)}, options...)...)
}

// Attention is multi-head self-attention over (positions, features), with its projections.
func Attention(x Value, heads int, options ...Option) Value {
	return apply("attention", x, append([]Option{Set("heads", heads)}, options...)...)
}

// SequencePool averages over the positions of a sequence. Use Set("kind", …) with "max", "first" or "last" for another
// kind of pooling.
func SequencePool(x Value, options ...Option) Value { return apply("sequence_pool", x, options...) }

// LayerNorm normalizes the last axis, with a trained scale and bias.
func LayerNorm(x Value, options ...Option) Value { return apply("layer_norm", x, options...) }

// RMSNorm divides the last axis by its root mean square, with a trained scale.
func RMSNorm(x Value, options ...Option) Value { return apply("rms_norm", x, options...) }

// BatchNorm normalizes each channel over the batch.
func BatchNorm(x Value, options ...Option) Value { return apply("batch_norm", x, options...) }

// Dropout sets a fraction of the elements to 0 in training.
func Dropout(x Value, rate float64) Value { return apply("dropout", x, Set("rate", rate)) }
