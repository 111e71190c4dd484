package dataset

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// mostAbove is the largest number of rows, such as a title, above the names of the columns.
const mostAbove = 20

// begin finds the names of the columns, and the separator if it is not the expected one.
func (r *csvRows) begin(wanted []shard.Column) error {
	head, err := r.text.Peek(r.text.Size())
	r.whole = err == io.EOF
	if textfile.IsJSON(head) || len(head) > 0 && namedJSON(r.src.name) { // if it is not valid, the error says why
		return r.beginJSON(wanted)
	}
	if end := bytes.LastIndexByte(head, '\n'); end >= 0 && !r.whole {
		head = head[:end+1]
	}
	f := textfile.Format{Separator: r.opts.Separator, Quotes: r.opts.Quotes}
	f, r.above = r.layout(f, head, wanted)
	early := headRows(head, f)
	r.in = textfile.NewRows(r.text.Reader, f)
	for range r.above {
		_, _ = early.Next() // as the next line
		if _, err := r.in.Next(); err != nil {
			return r.src.unreadable(err)
		}
	}
	if err := r.header(); err != nil {
		return err
	}
	r.columns = make([]csvNumbers, len(r.names))
	for _, want := range wanted {
		if at := column(r.names, want.Name); at >= 0 {
			r.names[at] = want.Name
			r.columns[at].expect(want, r.fitted)
		}
	}
	for at, name := range r.names {
		r.columns[at].isNumber = r.opts.isNumeric(name)
	}
	r.target = slices.Index(r.names, r.opts.classTarget())
	return r.survey(early, r.whole)
}

// headRows returns the rows of the beginning of a table.
func headRows(head []byte, f textfile.Format) *textfile.Rows {
	return textfile.NewRows(bufio.NewReaderSize(bytes.NewReader(head), len(head)+1), f)
}

// namesOf names the columns of a table without a header.
func (o *CSV) namesOf(columns int, given []string) []string {
	names := make([]string, columns)
	for i := range names {
		names[i] = fmt.Sprintf("c%d", i+1)
	}
	copy(names, given)
	return names
}

// column returns the place of a name among the names of a file, or -1. Only one may
// differ from it by the case of letters, and by how accents are stored.
func column(names []string, want string) int {
	found := -1
	for i, name := range names {
		name = strings.TrimSpace(name)
		if name == want {
			return i
		}
		if strings.EqualFold(norm.NFC.String(name), norm.NFC.String(want)) {
			if found >= 0 {
				return -1
			}
			found = i
		}
	}
	return found
}

// header reads or makes up the names of the columns.
func (r *csvRows) header() error {
	if err := r.read(); err == io.EOF {
		return r.src.bad("is empty; expected a line of column names, then a line for each record")
	} else if err != nil {
		return err
	}
	numbers := 0
	for _, f := range r.fields {
		name := strings.TrimSpace(strings.Clone(f))
		if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
			return r.src.badLine(r.line, "is not text in UTF-8; give a CSV file, or set encoding")
		}
		if _, err := strconv.ParseFloat(name, 64); err == nil {
			numbers++
		}
		r.names = append(r.names, name)
	}
	if !r.opts.Header {
		r.held = true
		return r.nameColumns()
	}
	if numbers == len(r.names) {
		return r.src.badLine(r.line, "holds numbers where the column names should be; set header: false and names")
	}
	seen := map[string]bool{"": false}
	for _, name := range r.names {
		if seen[name] {
			return r.src.badLine(r.line, "column %q is there twice; rename one", name)
		}
		seen[name] = name != ""
	}
	return nil
}

// nameColumns gives the columns of a table without a header their names.
func (r *csvRows) nameColumns() error {
	names := r.opts.givenNames(len(r.names))
	if given := len(names); given > 0 && given != len(r.names) {
		return &Error{Path: "data.names", Msg: fmt.Sprintf("gives %s, but %s has %s",
			plural(given, "name"), r.src.name, plural(len(r.names), "column"))}
	}
	r.names = r.opts.namesOf(len(r.names), names)
	return nil
}
