package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// This file tracks which positions are padding as a padded text flows through a network. The layers in padded.go use
// that information to skip the padding. Layers whose results would depend on the padding cause a warning.

// paddingAfter describes the padding in a layer's output, or returns nil if there is none. Layers without a special
// case here are assumed not to mix positions, provided that they keep the length of the position axis.
func (s *Site) paddingAfter(kind string, f Fitted) *record.Padding {
	i := slices.IndexFunc(s.In, func(v record.Value) bool { return v.Padding != nil })
	// The layers "values" and "parameter" never read the elements of their input, so its padding does not affect them.
	if i < 0 || f.Sequence == PoolsLength || kind == "values" || kind == "parameter" {
		return nil
	}
	if s.sumsPadding(kind) {
		s.warn(kind + " along the positions includes the padding of texts, so results depend on data.length; use sequence_pool or attention, which ignore the padding")
		return &record.Padding{Axis: -1}
	}
	in, mixed := s.In[i], &record.Padding{Axis: -1, MixedBy: kind}
	axis := in.Padding.Axis
	if axis < 0 {
		return in.Padding
	}
	if kind == "conv1d" && axis == 0 {
		s.warn("conv1d treats the positions of the text as channels, so it does not slide along the words, and results depend on " +
			"data.length. Put a transpose layer before it. Put another one after it, unless global pooling follows")
		return &record.Padding{Axis: -1}
	}
	differs := func(v record.Value) bool {
		return v.Padding != nil && !slices.Equal(v.Padding.Along(axis), in.Padding.Lengths)
	}
	if axis >= len(in.Shape) || len(f.Out) != 2 || slices.ContainsFunc(s.In, differs) {
		return mixed
	}
	s.warnOfPadding(kind, f.Out[axis] != in.Shape[axis])
	switch kind {
	case "transpose":
		return &record.Padding{Axis: 1 - axis, Lengths: in.Padding.Lengths}
	case "permute":
		return &record.Padding{Axis: slices.Index(s.Ints("order"), axis), Lengths: in.Padding.Lengths}
	case "matmul":
		if s.In[1].Padding != nil && s.Bool("transposed") {
			return mixed
		}
	case "group_norm", "channel_shuffle":
		if axis == 0 || kind == "group_norm" {
			return mixed
		}
	case "attention", "rnn", "lstm", "gru":
		if axis == 1 {
			s.warn(kind + " treats the positions of the text as features, so results depend on data.length; put transpose before it")
			return &record.Padding{Axis: -1}
		}
	case "dense", "layer_norm", "rms_norm", "l2_norm", "softmax", "log_softmax", "gather":
		if axis == 1 {
			return mixed
		}
	}
	if f.Out[axis] != in.Shape[axis] {
		return mixed
	}
	return in.Padding
}

// warnOfPadding warns about layers that preserve the position axis but whose results depend on the padding.
func (s *Site) warnOfPadding(kind string, shortened bool) {
	switch kind {
	case "batch_norm":
		s.warn("batch_norm includes the padding of texts in its statistics, so results depend on data.length; use layer_norm on (positions, features), or pool first")
	case "slice":
		if shortened && s.Int("start") > 0 {
			s.warn("slice selects fixed positions, which hold only padding if a text is short. To select the last word of each text, use " +
				"sequence_pool: last")
		}
	case "dot_product_attention":
		if !s.Bool("causal") && !s.Bool("mask") {
			s.warn("dot_product_attention attends to the padding of texts; list the text column in data.inputs, because named inputs are not padded")
		}
	}
}

// sumsPadding reports whether an operation reduces over the position axis of a padded input, and so includes the
// padding in its result.
func (s *Site) sumsPadding(kind string) bool {
	positions := func(i, fromEnd int) bool { return s.In[i].Padding.Along(len(s.In[i].Shape)-fromEnd) != nil }
	switch kind {
	case "reduce":
		return s.In[0].Padding.Along(s.axis(kind, len(s.In[0].Shape))) != nil
	case "dot":
		return positions(0, 1) || positions(1, 1)
	case "matmul":
		if s.Bool("transposed") {
			return positions(0, 1) || positions(1, 1)
		}
		return positions(0, 1) || positions(1, 2)
	}
	return false
}

// warn records a warning about a network that is valid but probably does not do what the user expects.
func (s *Site) warn(msg string) {
	if s.at.Warnings != nil {
		s.at.Warnings.Addf(s.at.Path, "%s", msg)
	}
}

// pools warns if a pooling layer cannot skip the padding, because an earlier layer has mixed it with the real
// positions.
func (s *Site) pools(kind string) {
	if p := s.In[0].Padding; p != nil && p.MixedBy != "" && len(s.In[0].Shape) > 1 {
		s.warn(kind + " cannot exclude the padding of texts, because an earlier " + p.MixedBy + " layer mixes it with the words. " +
			"Predictions therefore depend on data.length. Pool before that layer, or remove that layer")
	}
}
