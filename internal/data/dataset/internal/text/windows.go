package text

// windows cuts a stream of encoded tokens into fixed-length records. All sizes are in bytes.
type windows struct {
	token, length, stride int
	put                   func(planes ...[]byte) error

	pending []byte
	// next is the offset in the buffered tokens at which the next record begins. It may lie beyond the end of that
	// buffer.
	next int
}

// write appends tokens to the stream, and calls put for each record that is now complete.
func (w *windows) write(tokens []byte) error {
	w.pending = append(w.pending, tokens...)
	for ; w.next+w.length+w.token <= len(w.pending); w.next += w.stride {
		window := w.pending[w.next:][:w.length+w.token]
		if err := w.put(window[:w.length], window[w.token:]); err != nil {
			return err
		}
	}

	used := min(w.next, len(w.pending))
	w.pending = append(w.pending[:0], w.pending[used:]...)
	w.next -= used
	return nil
}
