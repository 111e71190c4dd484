package edition

// Difference identifies one change to the numerics that alters the results of existing jobs. Its numeric value is never
// stored.
type Difference int

// These are the changes to the numerics, from oldest to newest. Each has a description in table().
const (
	GradientScales Difference = iota
	ConversationsAsInPython
	BlockQuantization
	UnknownTexts
	FixedPointStatistics
	RoundingPerTensor
	GroupNormScales
	SingleRecordStatistics
	LargeScores
	OutlierChannels
	UnreadPositions
	Int8Taps
	FlushedState
	MoreMixedLayers

	count
)

// row describes one change to the numerics: when it was made, and which jobs it affects.
type row struct {
	release string // the first release with the new behavior
	until   int    // the last version of the numerics (edition) that may have had the old behavior
	kept    bool   // whether jobs of that edition and earlier ones still get the old behavior
	records bool   // whether the change affects the encoding of records rather than the arithmetic
	change  string
	touches func(Job) bool
}

func table() [count]row {
	return [count]row{
		GradientScales: {
			release: "0.4", until: 5,
			change:  "gradients are rounded with other scales, and some layers and losses sum in another order",
			touches: func(Job) bool { return true },
		},
		ConversationsAsInPython: {
			release: "0.4", until: 5, records: true,
			change:  "conversations include their reasoning, and templates write values as Python does",
			touches: func(j Job) bool { return j.Format == "language" },
		},
		BlockQuantization: {
			release: "0.5", until: 6,
			change:  "quantized gradients have a scale per block, and their sum is rounded once",
			touches: func(j Job) bool { return j.QuantizedGradients },
		},
		UnknownTexts: {
			release: "0.5", until: 6,
			change:  "the contrastive loss does not take texts of unknown tokens for duplicates",
			touches: func(j Job) bool { return j.Kinds["contrastive"] },
		},
		FixedPointStatistics: {
			release: "0.6", until: 7,
			change:  "batch_norm sums the statistics of four lanes or more in fixed point",
			touches: func(j Job) bool { return j.Kinds["batch_norm"] && j.Lanes >= 4 },
		},
		RoundingPerTensor: {
			release: "0.6", until: 7,
			change:  "local steps with quantized gradients round each tensor by itself",
			touches: func(j Job) bool { return j.LocalSteps && j.QuantizedGradients },
		},
		GroupNormScales: {
			release: "0.6", until: 7,
			change:  "mixed precision quantizes with other scales",
			touches: func(j Job) bool { return j.Mixed },
		},
		SingleRecordStatistics: {
			release: "0.7", until: 8,
			change:  "a batch of one record leaves the running statistics of batch_norm alone",
			touches: func(j Job) bool { return j.Kinds["batch_norm"] && j.SingleRecordBatch },
		},
		LargeScores: {
			release: "0.7", until: 8,
			change:  "log_softmax and kl_divergence normalize scores beyond ±16,384",
			touches: func(j Job) bool { return j.Kinds["log_softmax"] || j.Kinds["kl_divergence"] },
		},
		OutlierChannels: {
			release: "0.8", until: 9, kept: true,
			change:  "quantized products compute the largest input channels of given weights in float32",
			touches: func(j Job) bool { return j.QuantizedStart },
		},
		UnreadPositions: {
			release: "0.8", until: 9, kept: true,
			change:  "mixed precision skips the positions that pooling of the first position does not read",
			touches: func(j Job) bool { return j.Mixed && j.Kinds["sequence_pool"] },
		},
		Int8Taps: {
			release: "0.12", until: 13, kept: true,
			change:  "int8 convolutions quantize each pixel once, and include those of 3 x 3 and of 64 channels",
			touches: func(j Job) bool { return (j.Mixed || j.QuantizedStart) && j.Kinds["conv2d"] },
		},
		FlushedState: {
			release: "0.13", until: 14, kept: true,
			change:  "the optimizer sets vanishingly small moments to zero",
			touches: func(Job) bool { return true },
		},
		MoreMixedLayers: {
			release: "0.13", until: 14, kept: true,
			change:  "mixed precision includes the output layer of a language model, and dense layers with 96 inputs or outputs",
			touches: func(j Job) bool { return j.Mixed },
		},
	}
}
