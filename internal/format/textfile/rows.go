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

// MaxRow bounds the bytes of a row, so that a file that is not a table is not read into
// memory as one field.
const MaxRow = 16 << 20

// blockSize bounds the bytes of lines that share memory. Clone a field to keep it.
const blockSize = 8 << 10

// What can be wrong with a row. RowError wraps each.
var (
	ErrLongRow   = fmt.Errorf("is longer than %d MiB", MaxRow>>20)
	ErrOpenQuote = errors.New("has a quote that is not closed")
)

// RowError says which line is wrong.
type RowError struct {
	Line int
	Err  error
}

// Error joins the line and what is wrong with it.
func (e *RowError) Error() string { return fmt.Sprintf("line %d %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *RowError) Unwrap() error { return e.Err }

// Format says how a table is written.
type Format struct {
	Separator rune
	Quotes    bool // a field may be put in quotes; a quote inside is doubled
}

// Rows cuts text into the rows of a table. Lines end in LF or CR LF, and in CR if
// the first ones do. Empty lines are skipped. Space before and after quotes does not count. A
// quote that neither opens nor closes a field is text, as in spreadsheets. Where \" has to
// mean a quote inside quotes, it does so from there on. A quote that is not closed spoils only its own line.
type Rows struct {
	// EmptyLines makes each empty line a row without fields.
	EmptyLines bool

	r       *bufio.Reader
	format  Format
	escapes bool // a quote inside quotes has a backslash before it
	lines   int  // read so far
	size    int  // bytes of the row
	long    []byte
	block   string // whole lines that were taken from r in one allocation

	fields []string
	line   int
	joined []string // the lines of a row that has quotes
	stray  strayQuotes
}

// NewRows returns the rows of a text.
func NewRows(r *bufio.Reader, f Format) *Rows {
	if head, _ := r.Peek(r.Size()); endsInCR(head) { // a shorter text is not an error
		r = bufio.NewReaderSize(Lines(r), r.Size())
	}
	return &Rows{r: r, format: f}
}

// Line returns the line where the last row begins, counted from 1.
func (s *Rows) Line() int { return s.line }

// Format returns how the table is written.
func (s *Rows) Format() Format { return s.format }

// Next returns the fields of the next row; the slice is used again. It returns io.EOF
// after the last row.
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
		if s.fields = s.fields[:0]; text == "" {
			return s.fields, nil
		}
		if !s.format.Quotes || strings.IndexByte(text, '"') < 0 {
			s.fields = split(s.fields, text, s.format.Separator)
			s.stray.width = len(s.fields)
			return s.fields, nil
		}
		s.joined = append(s.joined[:0], text)
		if err = s.quoted(text); len(s.joined) > 1 {
			s.stray.see(s.joined, s.line, s.format.Separator)
		} else if err == nil {
			s.stray.width = len(s.fields)
		}
		return s.fields, err
	}
}

// readLine returns the next line without its end.
func (s *Rows) readLine() (string, error) {
	if s.block == "" {
		buffered, _ := s.r.Peek(min(s.r.Buffered(), blockSize)) // they are there
		s.block = string(buffered[:bytes.LastIndexByte(buffered, '\n')+1])
		_, _ = s.r.Discard(len(s.block))
	}
	end := strings.IndexByte(s.block, '\n')
	if end < 0 {
		return s.readUnbuffered()
	}
	line := s.block[:end]
	s.block, s.lines = s.block[end+1:], s.lines+1
	if s.size += end + 1; s.size > MaxRow {
		return "", &RowError{s.lines, ErrLongRow}
	}
	return strings.TrimSuffix(line, "\r"), nil
}

// readUnbuffered is readLine for a line that does not end within a block.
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

// split is strings.Split into a slice that is used again.
func split(dst []string, s string, separator rune) []string {
	if separator >= utf8.RuneSelf {
		return append(dst, strings.Split(s, string(separator))...)
	}
	from, i := 0, 0
	for ; i+8 <= len(s); i += 8 {
		w := binary.LittleEndian.Uint64([]byte(s[i:i+8])) ^ uint64(separator)*ones
		for found := ^(w&^highBits + 0x7f*ones | w) & highBits; found != 0; found &= found - 1 { // the bytes that are 0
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

// quoted cuts a row that has quotes. More lines are read if one is open at its end.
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

// simpleField is field for the usual cases, of which a separator follows: no space or quote at
// the beginning, or quotes at both ends and none between.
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

// field cuts the first field from text; more says that a separator follows it.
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

// trim removes space before a quote or a separator.
func (s *Rows) trim(text string) string {
	return strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsSpace(r) && r != s.format.Separator })
}

// inQuotes returns what stands in quotes at the beginning of text, of which the opening
// one is cut off. ok is false if the quote opens nothing, but is text.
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
		case strings.HasPrefix(next, `"`):
			b.WriteString(text[:i+1])
			text, from = next[1:], 0
		case s.closes(next):
			return done(text[:i]), next, true, nil
		case escaped:
			s.escapes, from = true, i+1
		case opened != s.lines:
			return "", "", false, s.notClosed(opened)
		case !s.closedLater(next):
			return "", "", false, nil
		default: // a quote inside the field
			from = i + 1
		}
	}
}

// notClosed returns the error of a quote in line opened, and gives the lines after that one back.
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

// closes reports whether a quote before text ends a field.
func (s *Rows) closes(text string) bool {
	text = s.trim(text)
	return text == "" || strings.HasPrefix(text, string(s.format.Separator))
}

// closedLater reports whether a quote in text ends the field that is open, before the
// next one opens.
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

// Bytes of a word, for work on eight characters at once.
const (
	ones     = 0x0101010101010101
	highBits = 0x80 * ones
)
