package textfile

import (
	"bytes"
	"strings"
)

// This file recognizes what would join many rows into one: line ends that are not expected, and stray quotes.

// endsInCR reports whether the lines of a text that begins with head end in CR. A LF may still stand in
// quotes, or at the end. A CR before a separator is a remnant of CR LF, as paste leaves it.
func endsInCR(head []byte) bool {
	if text := bytes.TrimRight(head, "\r\n"); bytes.IndexByte(text, '\n') < 0 {
		return bytes.IndexByte(text, '\r') >= 0
	}
	if beginsWithRows(head) {
		return true
	}
	quoted, lead := false, 0 // how many more lines have ended in CR than in LF
	for i, c := range head[:len(head)-1] {
		switch {
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '\r' && strings.IndexByte("\r\n,;\t|", head[i+1]) < 0:
			lead++
		case c == '\n':
			if lead--; lead < 0 {
				return false
			}
		}
	}
	return lead > 0
}

// beginsWithRows reports whether the first line ends in CR, and the second has as many of some separator.
// The later lines may then end in any way.
func beginsWithRows(head []byte) bool {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	first, rest, _ := bytes.Cut(line, []byte("\r"))
	second, _, _ := bytes.Cut(rest, []byte("\r"))
	return bytes.Count(first, []byte(`"`))%2 == 0 && bytes.ContainsFunc([]byte(",;\t|"), func(r rune) bool {
		separator := []byte{byte(r)}
		n := bytes.Count(first, separator)
		return n > 0 && n == bytes.Count(second, separator) && second[0] != separator[0]
	})
}

// Span is a run of lines, counted from 1. The zero value has none.
type Span struct{ First, Last int }

// strayQuotes compares the rows of several lines with those of one.
type strayQuotes struct {
	width         int  // the fields of the last row of one line
	first         Span // the first row whose lines look like rows
	alike, others int  // such rows, and the other rows of several lines
}

// see looks at the lines of a row that has several.
func (q *strayQuotes) see(lines []string, first int, separator rune) {
	numbered := func(line string) bool { return line != "" && '0' <= line[0] && line[0] <= '9' }
	complete := func(line string) bool { return line != "" && strings.Count(line, string(separator)) >= q.width-1 }
	rows := 0
	for _, line := range lines[1:] {
		if complete(line) && (q.width == 1 || numbered(line) == numbered(lines[0])) {
			rows++
		}
	}
	if q.width == 0 || !complete(lines[0]) || 2*rows < len(lines) {
		q.others++
	} else if q.alike++; q.alike == 1 {
		q.first = Span{first, first + len(lines) - 1}
	}
}

// Swallowed returns the first row so far that stray quotes seem to have made of several: most of its lines
// look like rows. That is chance if other rows of several lines are as frequent. In a single column, where
// any line looks like a row, such rows must be rare.
func (s *Rows) Swallowed() Span {
	const rare = 50 // lines for each
	if q := &s.stray; q.alike > q.others && (q.width > 1 || rare*q.alike < s.lines) {
		return q.first
	}
	return Span{}
}
