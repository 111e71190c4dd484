package unicode15

import (
	"bufio"
	"io"
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"
)

// Form is a Unicode normalization form that is fixed to Unicode 15.0. It needs no tables of its own, because Unicode
// guarantees that later versions normalize already assigned characters in the same way. It is therefore enough to hide
// the code points that were unassigned in 15.0 from package norm.
type Form norm.Form

// These are the normalization forms.
const (
	NFC  = Form(norm.NFC)
	NFD  = Form(norm.NFD)
	NFKC = Form(norm.NFKC)
	NFKD = Form(norm.NFKD)
)

// String returns the normalized text.
func (f Form) String(s string) string {
	return mapAssigned(norm.Form(f).String, s)
}

// Reader returns a reader of the normalized text. Invalid UTF-8 passes unchanged.
func (f Form) Reader(r io.Reader) io.Reader {
	return newFormReader(norm.Form(f), r)
}

// QuickCheck reports whether s is certainly normalized. A string that fails the check may still be normalized.
func (f Form) QuickCheck(s string) bool {
	s = mask(s)
	return norm.Form(f).QuickSpanString(s) == len(s)
}

// Segments yields the start and end of each part of s that can be normalized by itself, such as a letter with its accents.
func (f Form) Segments(s string) iter.Seq2[int, int] {
	s = mask(s)
	return func(yield func(start, end int) bool) {
		for start := 0; start < len(s); {
			_, size := utf8.DecodeRuneInString(s[start:])
			end := start + max(norm.Form(f).NextBoundaryInString(s[start:], true), size)
			if !yield(start, end) {
				return
			}
			start = end
		}
	}
}

// FoldWidth maps full-width and half-width forms to the ordinary characters.
func FoldWidth(s string) string { return mapAssigned(width.Fold.String, s) }

// Narrow maps characters to their narrow forms.
func Narrow(s string) string { return mapAssigned(width.Narrow.String, s) }

// cutUnassigned slices s around its first unassigned code point. Without one it returns s, "", "".
func cutUnassigned(s string) (before, unassigned, after string) {
	const firstUnassigned = 0x378
	for i, r := range s {
		if r >= firstUnassigned && unicode.Is(Cn, r) {
			end := i + utf8.RuneLen(r)
			return s[:i], s[i:end], s[end:]
		}
	}
	return s, "", ""
}

// mapAssigned applies f to each run of characters that exist in Unicode 15.0, and leaves the other code points
// unchanged.
func mapAssigned(f func(string) string, s string) string {
	return mapRuns(s, f, unchanged)
}

// mask hides the code points that are unassigned in Unicode 15.0. It replaces each with a placeholder that has the same
// length in bytes and is not affected by normalization.
func mask(s string) string {
	return mapRuns(s, unchanged, func(unassigned string) string {
		return [...]string{2: "×", 3: "\uffff", 4: "\U0010ffff"}[len(unassigned)]
	})
}

func unchanged(s string) string { return s }

// mapRuns transforms a string with two functions. The first is applied to each run of characters that exist in Unicode
// 15.0, and the second to each code point that is unassigned in that version.
func mapRuns(s string, assigned, unassigned func(string) string) string {
	var out strings.Builder
	for {
		run, point, rest := cutUnassigned(s)
		if point == "" {
			return out.String() + assigned(run)
		}
		out.WriteString(assigned(run))
		out.WriteString(unassigned(point))
		s = rest
	}
}

// formReader normalizes a stream, and passes code points that are unassigned in Unicode 15.0 through unchanged.
type formReader struct {
	form    norm.Form
	run     *runReader
	current io.Reader // yields the last unassigned code point, followed by the normalized text up to the next one
}

func newFormReader(form norm.Form, r io.Reader) *formReader {
	run := &runReader{source: bufio.NewReader(r)}
	return &formReader{form: form, run: run, current: form.Reader(run)}
}

func (r *formReader) Read(p []byte) (int, error) {
	n, err := r.current.Read(p)
	if err != io.EOF || r.run.unassigned == "" {
		return n, err
	}

	r.current = io.MultiReader(strings.NewReader(r.run.unassigned), r.form.Reader(r.run))
	r.run.unassigned = ""
	return n, nil
}

// runReader reads text up to the next code point that is unassigned in Unicode 15.0. It stores that code point in the
// field "unassigned", and returns io.EOF until the caller clears the field.
type runReader struct {
	source                *bufio.Reader
	run, unassigned, rest string // consecutive pieces of text that were read from source but not yet returned
	err                   error  // the error from reading source
}

func (r *runReader) Read(p []byte) (int, error) {
	for r.run == "" {
		switch {
		case r.unassigned != "":
			return 0, io.EOF
		case r.rest != "":
			r.run, r.unassigned, r.rest = cutUnassigned(r.rest)
		case r.err != nil:
			return 0, r.err
		default:
			r.fill()
		}
	}

	n := copy(p, r.run)
	r.run = r.run[n:]
	return n, nil
}

// fill reads the next buffer from the source, and stops before an incomplete rune.
func (r *runReader) fill() {
	chunk, err := r.source.Peek(r.source.Size())
	end := len(chunk)
	for i := end - 1; err == nil && i > len(chunk)-utf8.UTFMax; i-- {
		if !utf8.FullRune(chunk[i:]) {
			end = i
		}
	}

	r.rest, r.err = string(chunk[:end]), err
	_, _ = r.source.Discard(end) // This cannot fail, because the bytes are already buffered.
}
