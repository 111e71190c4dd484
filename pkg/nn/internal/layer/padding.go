package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/schema"
)

// paddingAfter returns the padding of a layer's output. Unless it is named here, a layer that
// keeps the size of the axis of the positions is taken to keep them apart.
func (s *Site) paddingAfter(kind string, f Fitted) *record.Padding {
	i := slices.IndexFunc(s.In, func(v record.Value) bool { return v.Padding != nil })
	if i < 0 || f.Sequence == PoolsLength || kind == "values" || kind == "parameter" { // those two read no element
		return nil
	}
	if s.sumsPadding(kind) {
		s.warn(kind + " along the positions includes the padding of texts, so results depend on data.length; sequence_pool and attention leave it out")
		return &record.Padding{Axis: -1}
	}
	in, mixed := s.In[i], &record.Padding{Axis: -1, MixedBy: kind}
	axis := in.Padding.Axis
	if axis < 0 {
		return in.Padding
	}
	if kind == "conv1d" && axis == 0 {
		s.warn("conv1d takes the positions of the text for channels, and runs along the features of each word, so results depend on data.length; " +
			"to convolve along the words, put transpose before conv1d, and after it unless global pooling follows")
		return &record.Padding{Axis: -1}
	}
	differs := func(v record.Value) bool {
		return v.Padding != nil && !slices.Equal(v.Padding.Along(axis), in.Padding.Lengths)
	}
	if axis >= len(in.Shape) || len(f.Out) != 2 || slices.ContainsFunc(s.In, differs) {
		return mixed
	}
	switch kind {
	case "transpose":
		return &record.Padding{Axis: 1 - axis, Lengths: in.Padding.Lengths}
	case "batch_norm":
		s.warn("batch_norm includes the padding of texts in its statistics, so results depend on data.length; use layer_norm on (positions, features), or pool first")
	case "slice":
		if f.Out[axis] != in.Shape[axis] && s.Int("start") > 0 {
			s.warn("slice takes fixed positions, which are padding in short texts; for the last word, use sequence_pool: last")
		}
	case "dot_product_attention":
		if !s.Bool("causal") {
			s.warn("dot_product_attention attends to the padding of texts; name the text in data.inputs, which has no padding")
		}
	case "matmul":
		if s.In[1].Padding != nil && s.Bool("transposed") {
			return mixed
		}
	case "group_norm", "channel_shuffle":
		if axis == 0 || kind == "group_norm" {
			return mixed
		}
	case "dense", "layer_norm", "rms_norm", "l2_norm", "softmax", "log_softmax", "attention", "rnn", "lstm", "gru":
		if axis == 1 {
			return mixed
		}
	}
	if f.Out[axis] != in.Shape[axis] {
		return mixed
	}
	return in.Padding
}

// sumsPadding reports whether an operation reduces the axis of the positions of a padded input.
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

// warn reports a network that fits, but probably does not do what the user expects.
func (s *Site) warn(msg string) {
	if s.at.Warnings != nil {
		s.at.Warnings.Addf(s.at.Path, "%s", msg)
	}
}

// pools warns if a layer that pools its input cannot leave the padding out.
func (s *Site) pools(kind string) {
	if p := s.In[0].Padding; p != nil && p.MixedBy != "" && len(s.In[0].Shape) > 1 {
		s.warn(kind + " cannot exclude the padding of texts, because an earlier " + p.MixedBy + " mixes it with the words; " +
			"predictions depend on data.length; pool before that layer, or remove it")
	}
}

// paddingField returns the field of layers that can skip padding.
func paddingField() schema.Field {
	return schema.Integer("padding", -1, "the padding token of the input, whose positions are skipped; -1 skips what the data mark as padding, as text columns do").AtLeast(-1)
}

// mask tells which positions of a sequence of fixed length a layer skips. Such a layer keeps one
// flag per position in its first buffer of KeepInts.
type mask struct {
	extent
	token int // the token of positions to skip, or -1 if extent decides
}

// The flags of a position besides 0.
const (
	skipped   = 1 // it is padding
	truncated = 2 // no gradient of a recurrent layer flows back from it
)

// mask reads the field padding of a layer over steps positions. If it is given, the input of the
// network must have a token for every position.
func (s *Site) mask(steps int) mask {
	m := mask{extent: extent{steps: steps}, token: s.Int("padding")}
	switch {
	case m.token < 0:
		m.extent = s.extent(0)
	case s.at.Input.Shape == nil:
		s.Fail("padding", "is not needed: named inputs carry their lengths; remove it")
	case s.at.Input.Tokens <= m.token || shapes.Size(s.at.Input.Shape) != steps:
		s.Fail("padding", "is token %d in sequences of %d positions, but the records are %s with a vocabulary of %d", m.token, steps, shapes.String(s.at.Input.Shape), s.at.Input.Tokens)
	}
	return m
}

// any reports whether positions may be skipped.
func (m mask) any() bool { return m.token >= 0 || m.lengths != nil }

// flags returns the number of flags per record.
func (m mask) flags() int {
	if m.any() {
		return m.steps
	}
	return 0
}

// mark sets the flags, (B, T), to skipped or 0.
func (m mask) mark(p *Pass) {
	flags := p.KeepInts(0)
	clear(flags)
	for r := 0; r < p.Rows() && m.any(); r++ {
		start, n := m.span(p, r)
		for i := range m.steps {
			if i >= n || m.token >= 0 && int(p.Tokens()[start+i]) == m.token {
				flags[start+i] = skipped
			}
		}
	}
}
