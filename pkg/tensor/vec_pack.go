package tensor

// PackInts packs the integers q into 32-bit words: four per word if bits is 8, and two if it is 16. Adding packed words
// adds the integers in them, as long as each sum still fits in that many bits.
//
// words must have n = PackedLen(len(q), bits) elements. Integer i is stored in word i mod n.
func (e *Engine) PackInts(words, q []int32, bits int) {
	n := PackedLen(len(q), bits)
	need("PackInts", "words", len(words), n)
	apart("PackInts", floats(words[:n]), floats(q))
	clear(words[:n])
	push := e.k.opPush16
	if bits == 8 {
		push = e.k.opPush8
	}
	for at := (32/bits - 1) * n; at >= 0 && n > 0; at -= n {
		if at < len(q) {
			plane := floats(q[at:min(at+n, len(q))])
			w := floats(words[:len(plane)])
			e.args(w, w, plane)
			e.each(push)
		}
	}
}

// UnpackInts reverses PackInts: it sets q to the integers that are packed in words. It destroys the contents of words.
func (e *Engine) UnpackInts(q, words []int32, bits int) {
	n := PackedLen(len(q), bits)
	need("UnpackInts", "words", len(words), n)
	apart("UnpackInts", floats(words[:n]), floats(q))
	pop := e.k.opPop16
	if bits == 8 {
		pop = e.k.opPop8
	}
	for at := 0; at < len(q); at += n {
		plane := floats(q[at:min(at+n, len(q))])
		w := floats(words[:len(plane)])
		e.args(plane, w).q = start(w)
		e.each(pop)
	}
}

// PackedLen returns the number of 32-bit words that PackInts needs for n integers with the given number of bits.
func PackedLen(n, bits int) int {
	if bits != 8 && bits != 16 {
		fail("PackedLen", "integers of %d bits; must be 8 or 16", bits)
	}
	return (n*bits + 31) / 32
}
