package layer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// The mask of attention is an input (B, 1 or heads, 1 or L, S) that is added to the scores. A sequence of
// variable length uses its first rows and columns.

// fitMask checks the last input, and takes its shape.
func (l *SDPA) fitMask(s *Site) bool {
	shape := s.In[l.maskInput()].Shape
	switch {
	case s.In[l.maskInput()].Variable:
		s.Fail("mask", "needs sequences of fixed length as its source, and the shape for the longest queries and keys")
	case len(shape) != 3 || shape[0] != 1 && shape[0] != l.heads || shape[1] != 1 && shape[1] != l.Steps || shape[2] != l.keys:
		s.Fail("from", "the mask is %s; expected (1 or %d heads, 1 or %d queries, %d keys)", shapes.String(shape), l.heads, l.Steps, l.keys)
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

// maskAt returns where the row of a query begins in the mask.
func (h *sdpaHead) maskAt(head, query int) int {
	return ((h.row*h.masks+min(head, h.masks-1))*h.maskRows + min(query, h.maskRows-1)) * h.keys
}

// maskRun returns the number of consecutive elements that the mask shares with the scores (m, seen).
func (h *sdpaHead) maskRun(m, seen int) int {
	if h.maskRows > 1 && seen == h.keys {
		return m * seen
	}
	return seen
}

// maskedSoftmax adds the mask to the scores (m, keys) of the queries and keys from query and key on, and
// turns them into probabilities. Those of a query that sees no key are 0.
func (h *sdpaHead) maskedSoftmax(scores []float32, head, query, key, m int) {
	seen, prefix, mask := len(scores)/m, h.endKey(query)-key, h.x[h.maskInput()]
	for i, n := 0, h.maskRun(m, seen); i*n < len(scores); i++ {
		run := scores[i*n:][:n]
		h.eng.Add(run, run, mask[h.maskAt(head, query+i)+key:][:n])
	}
	var blind [QueryBlock]bool
	for i := range m {
		row := scores[i*seen:][:min(prefix+i, seen)]
		// Most queries see their own position or the first, which ends the search at once.
		blind[i] = !isVisible(row[min(query+i-key, len(row)-1)]) && !slices.ContainsFunc(row, isVisible)
	}
	h.eng.RowSoftmaxPrefix(scores, scores, m, seen, prefix)
	for i := range m {
		if blind[i] {
			clear(scores[i*seen:][:seen])
		}
	}
}

// isVisible is true for NaN, which must reach the loss.
func isVisible(score float32) bool { return !(score < -math.MaxFloat32) }

// addMaskGradient adds the gradient of the scores to that of the mask.
func (h *sdpaHead) addMaskGradient(dscores []float32, head, query, key, m int) {
	for i, n := 0, h.maskRun(m, len(dscores)/m); i*n < len(dscores); i++ {
		sums := h.dx[h.maskInput()][h.maskAt(head, query+i)+key:][:n]
		h.eng.Add(sums, sums, dscores[i*n:][:n])
	}
}

// clearMaskGradient clears the part of the gradient to which this key and value head is the first to add.
func (h *sdpaHead) clearMaskGradient() {
	for head := h.head * h.group(); head < min((h.head+1)*h.group(), h.masks); head++ {
		clear(h.dx[h.maskInput()][h.maskAt(head, 0):][:h.maskRows*h.keys])
	}
}
