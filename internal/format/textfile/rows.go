package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxRow is the maximum size of a row in bytes. It keeps a file that is not a table from being read into memory as a
// single field.
const MaxRow = 16 << 20

// blockSize is the maximum size of a block of lines that share one allocation. A field keeps its whole block alive, so
// clone any field that is kept for long.
const blockSize = 8 << 10

// These errors describe a malformed row. They are always wrapped in a RowError.
var (
	ErrLongRow   = fmt.Errorf("is longer than %d MiB", MaxRow>>20)
	ErrOpenQuote = errors.New("has a quote that is not closed")
)

// RowError is an error in a table, along with the line number at which it occurred.
type RowError struct {
	Line int
	Err  error
}

// Error returns the line number followed by the cause.
func (e *RowError) Error() string { return fmt.Sprintf("line %d %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *RowError) Unwrap() error { return e.Err }

// Format describes the dialect of a delimited text table.
type Format struct {
	Separator rune
	Quotes    bool // Quotes is true if fields may be enclosed in double quotes. A quote inside such a field is doubled.
}

// Rows splits delimited text, such as CSV, into rows of fields. It is lenient in these ways:
//
//   - Lines may end in LF or CR LF. They may also end in a bare CR, if the first lines do.
//   - Empty lines are skipped, and white space around a quoted field is ignored.
//   - A quote that neither opens nor closes a field is ordinary text, as in spreadsheets.
//   - Once \" can only be an escaped quote, backslash escapes apply for the rest of the file.
//   - An unclosed quote causes an error only for its own line.
type Rows struct {
	// EmptyLines makes Next return an empty line as a row without fields, instead of skipping it.
	EmptyLines bool

	r       *bufio.Reader
	format  Format
	escapes bool // escapes is true once the file is known to escape quotes with a backslash.
	lines   int  // lines is the number of lines read so far.
	size    int  // size is the number of bytes read for the current row.
	long    []byte
	block   string // block holds complete lines that were copied from the reader in one allocation, and are not yet consumed.

	fields []string
	line   int
	joined []string // joined holds the lines of the current row, if the row contains quotes.
	stray  strayQuotes
}

// NewRows returns a reader that splits the text into rows.
func NewRows(r *bufio.Reader, f Format) *Rows {
	if head, _ := r.Peek(r.Size()); endsInCR(head) { // Ignore the error: the text may be shorter than the buffer.
		r = bufio.NewReaderSize(Lines(r), r.Size())
	}
	return &Rows{r: r, format: f}
}

// Line returns the 1-based line number at which the most recent row begins.
func (s *Rows) Line() int { return s.line }

// Format returns the table's separator and quoting convention.
func (s *Rows) Format() Format { return s.format }

// Next returns the fields of the next row, or io.EOF after the last row. The next call reuses the returned slice.
func (s *Rows) Next() ([]string, error) {
	for {
		s.size = 0
		text, err := s.readLine()
		if err != nil {
			return nil, err
		}
		if text == "" && !s.EmptyLines {
			continue
		}
		s.line = s.lines
		s.fields = s.fields[:0]
		if text == "" {
			return s.fields, nil
		}
		if !s.format.Quotes || strings.IndexByte(text, '"') < 0 {
			s.fields = split(s.fields, text, s.format.Separator)
			s.stray.width = len(s.fields)
			return s.fields, nil
		}
		s.joined = append(s.joined[:0], text)
		err = s.quoted(text)
		if len(s.joined) > 1 {
			s.stray.see(s.joined, s.line, s.format.Separator)
		} else if err == nil {
			s.stray.width = len(s.fields)
		}
		return s.fields, err
	}
}

// readLine returns the next line, without its line ending.
func (s *Rows) readLine() (string, error) {
	// Copy many lines at once, so that they share one allocation.
	if s.block == "" {
		// Peek cannot fail, because these bytes are already buffered.
		buffered, _ := s.r.Peek(min(s.r.Buffered(), blockSize))
		s.block = string(buffered[:bytes.LastIndexByte(buffered, '\n')+1])
		_, _ = s.r.Discard(len(s.block))
	}
	end := strings.IndexByte(s.block, '\n')
	if end < 0 {
		return s.readUnbuffered()
	}
	line := s.block[:end]
	s.block, s.lines = s.block[end+1:], s.lines+1
	s.size += end + 1
	if s.size > MaxRow {
		return "", &RowError{s.lines, ErrLongRow}
	}
	return strings.TrimSuffix(line, "\r"), nil
}

// readUnbuffered is the slow path of readLine, for a line whose end is not in the buffered block.
func (s *Rows) readUnbuffered() (string, error) {
	line, err := s.r.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		s.long = s.long[:0]
		for err == bufio.ErrBufferFull && s.size+len(s.long) <= MaxRow {
			s.long = append(s.long, line...)
			line, err = s.r.ReadSlice('\n')
		}
		s.long = append(s.long, line...)
		line = s.long
	}
	s.lines++
	s.size += len(line)
	switch {
	case s.size > MaxRow:
		return "", &RowError{s.lines, ErrLongRow}
	case err == io.EOF && len(line) == 0:
		return "", io.EOF
	case err != nil && err != io.EOF:
		return "", err
	}
	line = bytes.TrimSuffix(line, []byte{'\n'})
	return string(bytes.TrimSuffix(line, []byte{'\r'})), nil
}

// split is like strings.Split, but appends to dst so that the slice can be reused. It searches eight bytes at a time.
func split(dst []string, s string, separator rune) []string {
	if separator >= utf8.RuneSelf {
		return append(dst, strings.Split(s, string(separator))...)
	}
	from, i := 0, 0
	for ; i+8 <= len(s); i += 8 {
		w := binary.LittleEndian.Uint64([]byte(s[i:i+8])) ^ uint64(separator)*ones
		// After the XOR, separators are zero bytes. found has the high bit set in each of them.
		for found := ^(w&^highBits + 0x7f*ones | w) & highBits; found != 0; found &= found - 1 {
			at := i + bits.TrailingZeros64(found)/8
			dst, from = append(dst, s[from:at]), at+1
		}
	}
	for ; i < len(s); i++ {
		if s[i] == byte(separator) {
			dst, from = append(dst, s[from:i]), i+1
		}
	}
	return append(dst, s[from:])
}

// quoted splits a row that contains quotes into fields. If a quoted field is still open at the end of the line, it
// reads more lines.
func (s *Rows) quoted(text string) error {
	for {
		if text != "" && s.format.Separator < utf8.RuneSelf && !s.escapes {
			if field, rest, ok := simpleField(text, byte(s.format.Separator)); ok {
				s.fields, text = append(s.fields, field), rest
				continue
			}
		}
		field, rest, more, err := s.field(text)
		if err != nil {
			return err
		}
		s.fields = append(s.fields, field)
		if !more {
			return nil
		}
		text = rest
	}
}

// simpleField is a fast path for parsing the first field of a line. It handles a field that is followed by a separator,
// and is either unquoted without leading space, or quoted without inner quotes. ok is false in all other cases.
func simpleField(text string, separator byte) (field, rest string, ok bool) {
	if c := text[0]; c == '"' {
		end := 1 + strings.IndexByte(text[1:], '"')
		if end > 0 && end+1 < len(text) && text[end+1] == separator {
			return text[1:end], text[end+2:], true
		}
	} else if end := strings.IndexByte(text, separator); end >= 0 && c > ' ' && c < utf8.RuneSelf {
		return text[:end], text[end+1:], true
	}
	return "", "", false
}

// field parses the first field of the text, and returns the remaining text. more is true if a separator follows the
// field.
func (s *Rows) field(text string) (field, rest string, more bool, err error) {
	inner := s.trim(text)
	if strings.HasPrefix(inner, `"`) {
		field, rest, ok, err := s.inQuotes(inner[1:])
		if err != nil {
			return "", "", false, err
		}
		if ok {
			rest = s.trim(rest)
			return field, strings.TrimPrefix(rest, string(s.format.Separator)), rest != "", nil
		}
	}
	field, rest, more = strings.Cut(text, string(s.format.Separator))
	return field, rest, more, nil
}

// trim removes leading white space, but stops at a separator, which may itself be a tab or a space.
func (s *Rows) trim(text string) string {
	return strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsSpace(r) && r != s.format.Separator })
}

// inQuotes parses a quoted field. The text begins just after the opening quote. ok is false if that quote turns out to
// be ordinary text, and not the start of a quoted field.
func (s *Rows) inQuotes(text string) (field, rest string, ok bool, err error) {
	var b strings.Builder
	opened := s.lines
	done := func(last string) string {
		if b.Len() > 0 {
			b.WriteString(last)
			last = b.String()
		}
		if s.escapes {
			last = strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(last)
		}
		return last
	}
	for from := 0; ; {
		i := strings.IndexByte(text[from:], '"')
		// If this line has no closing quote, the field continues on the next line.
		if i < 0 {
			b.WriteString(text)
			b.WriteByte('\n')
			if text, err = s.readLine(); err == io.EOF {
				return "", "", false, s.notClosed(opened)
			} else if err != nil {
				return "", "", false, err
			}
			from, s.joined = 0, append(s.joined, text)
			continue
		}
		i += from
		escaped := strings.HasSuffix(text[:i], `\`)
		switch next := text[i+1:]; {
		case escaped && s.escapes && isEscaped(text[:i]):
			from = i + 1
		// A doubled quote stands for one literal quote.
		case strings.HasPrefix(next, `"`):
			b.WriteString(text[:i+1])
			text, from = next[1:], 0
		case s.closes(next):
			return done(text[:i]), next, true, nil
		// This quote does not close the field and follows a backslash, so the file must use backslash escapes.
		case escaped:
			s.escapes, from = true, i+1
		// A stray quote on a later line shows that the opening quote was never closed.
		case opened != s.lines:
			return "", "", false, s.notClosed(opened)
		case !s.closedLater(next):
			return "", "", false, nil
		default: // The field is closed later, so this quote is part of its text.
			from = i + 1
		}
	}
}

// notClosed returns the error for a quote that was opened on the given line and never closed. It pushes the following
// lines back, so that they are read again as rows of their own.
func (s *Rows) notClosed(opened int) error {
	own := opened - s.line + 1
	if after := s.joined[own:]; len(after) > 0 {
		s.block = strings.Join(after, "\n") + "\n" + s.block
	}
	s.joined, s.lines = s.joined[:own], opened
	return &RowError{opened, ErrOpenQuote}
}

// isEscaped reports whether text ends in a backslash that is not itself escaped.
func isEscaped(text string) bool {
	return (len(text)-len(strings.TrimRight(text, `\`)))%2 == 1
}

// closes reports whether a quote ends its field, given the text that follows the quote. That is the case if a separator
// or the end of the line comes next.
func (s *Rows) closes(text string) bool {
	text = s.trim(text)
	return text == "" || strings.HasPrefix(text, string(s.format.Separator))
}

// closedLater reports whether the rest of the line has a quote that closes the current field, before any quote that
// opens a new field.
func (s *Rows) closedLater(text string) bool {
	for {
		before, after, found := strings.Cut(text, `"`)
		if !found {
			return false
		}
		before = strings.TrimRightFunc(before, func(r rune) bool { return unicode.IsSpace(r) && r != s.format.Separator })
		if strings.HasSuffix(before, string(s.format.Separator)) {
			return false
		}
		if s.closes(after) {
			return true
		}
		text = after
	}
}

// These masks repeat one byte across a 64-bit word, to process eight characters at once.
const (
	ones     = 0x0101010101010101
	highBits = 0x80 * ones
)
