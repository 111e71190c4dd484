package layer

import "slices"

// A packed sequence is stored as (positions, features). Networks for fixed lengths transpose it to
// (channels, length) for conv1d and global pooling. So that they mean the same for a variable
// length, transpose moves nothing there: it marks the value, and only the layers that do not
// depend on the stored order, or that know the mark, may read it.

// FitMarked fits a layer, of whose inputs Place.Transposed are marked, and reports whether its output is.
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
	if f = fitAt(s, k); k.Name == "transpose" && s.variable() {
		return f, s.at.Transposed == 0
	}
	return f, s.at.Transposed > 0 && f.Sequence != PoolsLength
}

// readsTransposed reports whether a kind of layer accepts marked values.
func readsTransposed(kind string) bool {
	elementwise := func(k LayerKind) bool { return k.Name == kind && kind != "softmax" && kind != "log_softmax" }
	return slices.ContainsFunc(ActivationKinds(), elementwise) ||
		slices.Contains([]string{"transpose", "conv1d", "global_avg_pool", "global_max_pool", "dropout", "gaussian_noise", "add", "multiply"}, kind)
}
