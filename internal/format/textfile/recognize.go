package textfile

import (
	"bufio"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
)

// OwnEncoding returns the encoding to give NewText for a file that need not have the encoding
// name of another file. That is name, unless the bytes contradict it: then it is "", so that
// NewText detects the encoding. It reads r up to the first byte that is not UTF-8.
func OwnEncoding(r *bufio.Reader, name string) (string, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return "", CheckEncoding(name)
	}
	canonical, _ := htmlindex.Name(e) // every encoding of the index has a name
	head, _ := r.Peek(1 << 10)        // a shorter file is not an error
	switch {
	case canonical == UTF8, zeros(head, 0) != zeros(head, 1):
		return "", nil
	case strings.HasPrefix(canonical, UTF16) && !strings.Contains(string(head), "\x00"):
		return "", nil
	}
	for multibyte := false; ; {
		c, n, err := r.ReadRune()
		switch {
		case err == io.EOF && multibyte:
			return "", nil
		case err == io.EOF, c == utf8.RuneError && n == 1:
			return name, nil
		case err != nil:
			return "", err
		}
		multibyte = multibyte || n > 1
	}
}
