package layer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// An attention mask is an input of shape (B, 1 or heads, 1 or L, S) that is added to the scores, where L is the number
// of queries and S the number of keys. A sequence that is shorter than the maximum length uses only the leading rows
// and columns of the mask.

// fitMask checks the shape of the attention mask, which is the layer's last input, and stores it in l.
func (l *SDPA) fitMask(s *Site) bool {
	shape := s.In[l.maskInput()].Shape
	switch {
	case s.In[l.maskInput()].Variable:
		s.Fail("mask", "the mask cannot have a variable length; compute it from inputs of fixed length, with a shape that covers the longest queries and keys")
	case len(shape) != 3 || shape[0] != 1 && shape[0] != l.heads || shape[1] != 1 && shape[1] != l.Steps || shape[2] != l.keys:
		s.Fail("from", "the mask has shape %s, but this layer needs (%d heads, %d queries, %d keys); the first two axes may also have length 1", shapes.String(shape), l.heads, l.Steps, l.keys)
	default:
		l.masks, l.maskRows = shape[0], shape[1]
	}
	return l.masks > 0
}

func (l SDPA) maskInput() int {
	if l.fused {
		return 1
	}
	return operandV + 1
}

// maskAt returns the offset in the attention mask of the row for the given head and query.
func (h *sdpaHead) maskAt(head, query int) int {
	return ((h.row*h.masks+min(head, h.masks-1))*h.maskRows + min(query, h.maskRows-1)) * h.keys
}

// maskRun returns the number of attention scores that can be combined with the mask in one contiguous operation. The
// score matrix has m rows, and seen is its number of columns. The result is the size of the whole matrix if the mask
// has the same layout, and the size of one row otherwise.
func (h *sdpaHead) maskRun(m, seen int) int {
	if h.maskRows > 1 && seen == h.keys {
		return m * seen
	}
	return seen
}

// maskedSoftmax adds the attention mask to a score matrix with m rows, and applies softmax in place. query and key are
// the positions of the matrix's first row and first column. If all keys of a query are masked, its probabilities are 0.
func (h *sdpaHead) maskedSoftmax(scores []float32, head, query, key, m int) {
	seen, prefix, mask := len(scores)/m, h.endKey(query)-key, h.x[h.maskInput()]
	for i, n := 0, h.maskRun(m, seen); i*n < len(scores); i++ {
		run := scores[i*n:][:n]
		h.eng.Add(run, run, mask[h.maskAt(head, query+i)+key:][:n])
	}
	var allMasked [QueryBlock]bool
	for i := range m {
		row := scores[i*seen:][:min(prefix+i, seen)]
		// Find the queries whose keys are all masked. Most queries can see their own position or the first key, so
		// checking those first avoids a scan of the row.
		allMasked[i] = !isVisible(row[min(query+i-key, len(row)-1)]) && !slices.ContainsFunc(row, isVisible)
	}
	h.eng.RowSoftmaxPrefix(scores, scores, m, seen, prefix)
	for i := range m {
		if allMasked[i] {
			clear(scores[i*seen:][:seen])
		}
	}
}

// isVisible reports whether a score is not masked out with -Inf. NaN counts as visible, so that it propagates to the
// loss instead of being hidden.
func isVisible(score float32) bool { return !(score < -math.MaxFloat32) }

// addMaskGradient adds the gradient of the scores to the gradient of the attention mask.
func (h *sdpaHead) addMaskGradient(dscores []float32, head, query, key, m int) {
	for i, n := 0, h.maskRun(m, len(dscores)/m); i*n < len(dscores); i++ {
		sums := h.dx[h.maskInput()][h.maskAt(head, query+i)+key:][:n]
		h.eng.Add(sums, sums, dscores[i*n:][:n])
	}
}

// clearMaskGradient zeroes the mask gradient of the query heads that share this key/value head. If all heads share one
// mask, only the first head clears it.
func (h *sdpaHead) clearMaskGradient() {
	for head := h.head * h.group(); head < min((h.head+1)*h.group(), h.masks); head++ {
		clear(h.dx[h.maskInput()][h.maskAt(head, 0):][:h.maskRows*h.keys])
	}
}
