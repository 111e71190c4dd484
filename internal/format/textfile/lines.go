package textfile

import (
	"bytes"
	"io"
)

// Lines returns the text of r with lines that end in LF, whether they end there in LF,
// CR LF or CR.
func Lines(r io.Reader) io.Reader { return &lines{r: r} }

type lines struct {
	r  io.Reader
	cr bool // the last byte was CR, for which LF was returned
}

// Read reads at least a byte, unless r fails.
func (l *lines) Read(p []byte) (int, error) {
	for {
		n, err := l.r.Read(p)
		if !l.cr && bytes.IndexByte(p[:n], '\r') < 0 {
			return n, err
		}
		out := p[:0]
		for _, c := range p[:n] {
			again := l.cr && c == '\n'
			if l.cr = c == '\r'; l.cr {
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
