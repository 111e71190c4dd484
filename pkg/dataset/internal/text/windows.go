package text

// windows cuts encoded tokens into records. All sizes are in bytes.
type windows struct {
	token, length, stride int
	put                   func(planes ...[]byte) error

	pending []byte
	next    int // where the next record begins in pending, perhaps behind its end
}

// write puts the records that further tokens complete.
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
