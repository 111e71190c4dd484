package textfile

import (
	"bufio"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
)

// OwnEncoding checks whether a file can have the encoding that was chosen for another file. It returns the encoding to
// pass to NewText. That is the given name, unless the file's bytes contradict it. In that case it returns "", so that
// NewText detects the encoding. It consumes the reader up to the first byte that is not valid UTF-8.
func OwnEncoding(r *bufio.Reader, name string) (string, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return "", CheckEncoding(name)
	}
	canonical, _ := htmlindex.Name(e) // Ignore the error: every encoding that htmlindex returns has a name.
	head, _ := r.Peek(1 << 10)        // Ignore the error: the file may be shorter than the requested prefix.
	switch {
	case canonical == UTF8, mostlyZero(head, 0) != mostlyZero(head, 1):
		return "", nil
	case strings.HasPrefix(canonical, UTF16) && !strings.Contains(string(head), "\x00"):
		return "", nil
	}
	// A file that is entirely valid UTF-8, and not just ASCII, contradicts any other encoding.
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
