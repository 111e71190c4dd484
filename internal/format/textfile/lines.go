package textfile

import (
	"bytes"
	"io"
)

// Lines returns a reader that converts the line endings CR LF and CR to LF.
func Lines(r io.Reader) io.Reader { return &lines{r: r} }

type lines struct {
	r  io.Reader
	cr bool // cr is true if the previous byte was a CR, so that a following LF must be dropped.
}

// Read returns at least one byte, unless the underlying reader fails.
func (l *lines) Read(p []byte) (int, error) {
	for {
		n, err := l.r.Read(p)
		if !l.cr && bytes.IndexByte(p[:n], '\r') < 0 {
			return n, err
		}
		out := p[:0]
		for _, c := range p[:n] {
			again := l.cr && c == '\n'
			l.cr = c == '\r'
			if l.cr {
				c = '\n'
			}
			if !again {
				out = append(out, c)
			}
		}
		if len(out) > 0 || err != nil || len(p) == 0 {
			return len(out), err
		}
	}
}
