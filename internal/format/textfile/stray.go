package textfile

import (
	"bytes"
	"strings"
)

// This file detects two problems that would silently merge many rows into one: unexpected line endings and stray
// quotes.

// endsInCR reports whether a file uses a bare CR as its line ending, judging by its first bytes. Such a file may still
// have an LF inside quotes or at its very end. A CR before a separator does not count, because the paste command leaves
// it behind when it joins CR LF files.
func endsInCR(head []byte) bool {
	if text := bytes.TrimRight(head, "\r\n"); bytes.IndexByte(text, '\n') < 0 {
		return bytes.IndexByte(text, '\r') >= 0
	}
	if beginsWithRows(head) {
		return true
	}
	quoted, lead := false, 0 // lead is the number of lines that have ended in CR, minus the number that have ended in LF.
	for i, c := range head[:len(head)-1] {
		switch {
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '\r' && strings.IndexByte("\r\n,;\t|", head[i+1]) < 0:
			lead++
		case c == '\n':
			lead--
			if lead < 0 {
				return false
			}
		}
	}
	return lead > 0
}

// beginsWithRows reports whether the file's first line ends in a bare CR, and its first two lines have the same number
// of some common separator. That is enough evidence for CR line endings, regardless of the later lines.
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

// Span is an inclusive range of 1-based line numbers. The zero value is an empty range.
type Span struct{ First, Last int }

// strayQuotes detects multi-line rows that were probably caused by a stray quote. It checks whether their individual
// lines look like the table's single-line rows.
type strayQuotes struct {
	width int  // width is the number of fields in the most recent single-line row.
	first Span // first is the line range of the first multi-line row whose lines look like separate rows.
	// These count the multi-line rows: first those whose lines look like separate rows, and then all the others.
	alike, others int
}

// see examines a row that spans several lines, and counts whether those lines look like separate rows.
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
		return
	}

	q.alike++
	if q.alike == 1 {
		q.first = Span{first, first + len(lines) - 1}
	}
}

// Swallowed detects rows that a stray quote has merged into one. It returns the lines of the first such row, or the
// zero Span. A multi-line row is suspect if most of its lines look like complete rows. Suspect rows are reported only
// if they outnumber the other multi-line rows. In a single-column table every line looks like a row, so they must also
// be rare.
func (s *Rows) Swallowed() Span {
	const rare = 50 // Suspect rows are rare if there is less than one per this many lines.
	if q := &s.stray; q.alike > q.others && (q.width > 1 || rare*q.alike < s.lines) {
		return q.first
	}
	return Span{}
}
