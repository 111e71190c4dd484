package layer

// biasInput is the index of the attention input that holds the relative position bias, in the layout that relativeBias
// produces.
const biasInput = 3

// A relative position bias depends only on the distance between query and key, so it is constant along each diagonal of
// a score matrix. The functions below therefore work with a vector that has one bias per diagonal. For a block of m
// queries, diagonal 0 holds the last query and the first key, so the biases of query i start at diagonal m-1-i. The
// vector borrows the buffer of the dropout mask, which is not needed until after the softmax.

// biasAt returns the index of a relative position bias in the layer's bias input, for a key that lies the given
// distance before its query. The distance is negative if the key lies after the query.
func (h *sdpaHead) biasAt(head, distance int) int {
	if distance < 0 {
		head, distance = h.heads+head, -distance
	}
	return (h.first+distance)*2*h.heads + head
}

// addBias adds the relative position bias to a score matrix with m rows. query and key are the positions of the
// matrix's first row and first column.
func (h *sdpaHead) addBias(scores []float32, head, query, key, m int) {
	keys := len(scores) / m
	diagonals := h.mask[:m+keys-1]
	for d := range diagonals {
		diagonals[d] = h.x[biasInput][h.biasAt(head, query+m-1-key-d)]
	}
	for i := range m {
		row := scores[i*keys:][:keys]
		h.eng.Add(row, row, diagonals[m-1-i:][:keys])
	}
}

// addBiasGradient is the backward pass of addBias.
func (h *sdpaHead) addBiasGradient(dscores []float32, head, query, key, m int) {
	keys := len(dscores) / m
	diagonals := h.mask[:m+keys-1]
	clear(diagonals)
	for i := range m {
		sums := diagonals[m-1-i:][:keys]
		h.eng.Add(sums, sums, dscores[i*keys:][:keys])
	}
	for d, sum := range diagonals {
		h.dx[biasInput][h.biasAt(head, query+m-1-key-d)] += sum
	}
}

// clearBiasGradient zeroes the part of the bias gradient that belongs to this record and to the query heads of h.
func (h *sdpaHead) clearBiasGradient() {
	for row := 2 * h.first; row < 2*(h.first+h.n); row++ {
		clear(h.dx[biasInput][row*h.heads+h.head*h.group():][:h.group()])
	}
}
