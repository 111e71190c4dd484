package layer

import "slices"

// A sequence of variable length is always stored as (positions, features). Networks for fixed lengths transpose such
// data to (channels, length) before conv1d and global pooling. To let the same network definition work for variable
// lengths, transpose does not move any data there. It only marks the value as transposed. A marked value may be read
// only by layers that do not depend on the memory order, or that understand the mark.

// FitMarked sets up a layer of kind k at site s, and checks that it can read any inputs that are variable-length
// sequences marked as transposed. It also reports whether the layer's output carries that mark.
func FitMarked(s *Site, k LayerKind) (f Fitted, transposed bool) {
	switch {
	case s.at.Transposed == 0:
	case !readsTransposed(k.Name):
		s.Fail("", "%s cannot read a transposed sequence of variable length; transpose it back first", k.Name)
		return f, false
	case s.at.Transposed < len(s.In):
		s.Fail("from", "%s cannot combine a transposed sequence with other values; transpose it back first", k.Name)
		return f, false
	}
	f = fitAt(s, k)
	if k.Name == "transpose" && s.variable() {
		return f, s.at.Transposed == 0
	}
	return f, s.at.Transposed > 0 && f.Sequence != PoolsLength
}

// readsTransposed reports whether a kind of layer accepts variable-length sequences that are marked as transposed.
func readsTransposed(kind string) bool {
	elementwise := func(k LayerKind) bool { return k.Name == kind && kind != "softmax" && kind != "log_softmax" }
	return slices.ContainsFunc(ActivationKinds(), elementwise) ||
		slices.Contains([]string{"transpose", "conv1d", "global_avg_pool", "global_max_pool", "dropout", "gaussian_noise", "add", "multiply"}, kind)
}
