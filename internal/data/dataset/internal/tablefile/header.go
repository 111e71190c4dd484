package tablefile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxTitleRows limits how many rows, such as titles, may appear above the header.
const maxTitleRows = 20

// begin detects the file's format and dialect, and reads the column names.
func (f *file) begin(wanted []shard.Column) error {
	typed, err := f.beginTyped(wanted)
	if typed {
		return err
	}
	head, err := f.peek()
	if err != nil {
		return err
	}
	if f.isJSON(head) {
		return f.beginJSON(wanted)
	}
	// The buffered start of the file may end in the middle of a line, so drop the incomplete line.
	if end := bytes.LastIndexAny(head, "\r\n"); end >= 0 && !f.whole {
		head = head[:end+1]
	}
	format := textfile.Format{Separator: f.Options.Separator, Quotes: f.Options.Quotes}
	format, rowNames, byR := f.layoutOfR(format, head)
	if !byR {
		format, f.Above = f.layout(format, head, wanted)
	}
	head = bytes.Clone(head) // Copy the bytes, because further reads will overwrite the reader's buffer.
	early, again := headRows(head, format), headRows(head, format)
	f.Reader = textRows(f.text, format)
	f.useCache("text", f.encodingSettings(), format)
	for range f.Above {
		_, _ = early.Next() // Ignore errors here, because readFile below reads the same row and reports them.
		_, _ = again.Next()
		row := f.readFile()
		if row.err != nil {
			return f.Source.Unreadable(row.err)
		}
		f.seeLeading(row)
	}
	if err := f.header(rowNames); err != nil {
		return err
	}
	if err := f.checkAligned(head, format, wanted); err != nil {
		return err
	}
	f.makeColumns(wanted)
	f.findRemarks(again, wanted)
	f.head = early
	return nil
}

// peek opens the file as text and returns its first bytes without consuming them.
func (f *file) peek() (head []byte, err error) {
	if f.text, err = f.openText(); err != nil {
		return nil, err
	}

	head, err = f.text.Peek(f.text.Size())
	f.whole = err == io.EOF
	f.keepEncoding()
	return head, nil
}

// makeColumns creates the Column readers for a text file, in which numbers may be written in any local format.
func (f *file) makeColumns(wanted []shard.Column) {
	f.columns = make([]Column, len(f.names))
	for i, at := range f.rename(wanted) {
		if at >= 0 {
			f.columns[at].expect(wanted[i], f.isTraining)
		}
	}
	for at, name := range f.names {
		f.columns[at].isNumber = f.Options.Numeric(name)
	}
}

// openText returns a reader for the file's decoded text, starting at the beginning.
func (f *file) openText() (*textfile.Text, error) {
	if f.isKnownWindows1252() {
		return f.Source.Text(f.ctx, textfile.Windows1252, true)
	}
	return f.Source.Text(f.ctx, f.Options.Encoding, f.isTraining)
}

// textRows returns a reader for the rows of a text file that also yields its empty lines.
func textRows(text *textfile.Text, f textfile.Format) *textfile.Rows {
	rows := textfile.NewRows(text.Reader, f)
	rows.EmptyLines = true
	return rows
}

// seeLeading counts the empty lines that precede the given row, which is either the header or a title above the header.
func (f *file) seeLeading(row *readRow) {
	if f.leading == 0 {
		f.firstLeading = row.line - row.emptyLines
	}
	f.leading += row.emptyLines
}

// headRows returns a reader for the rows in head, which holds the first bytes of a file.
func headRows(head []byte, f textfile.Format) *textfile.Rows {
	return textfile.NewRows(bufio.NewReaderSize(bytes.NewReader(head), len(head)+1), f)
}

// namesOf returns column names for a table without a header. It uses the given names first, and the default names c1,
// c2, … for the rest.
func (o *Options) namesOf(columns int, given []string) []string {
	names := make([]string, columns)
	for i := range names {
		names[i] = fmt.Sprintf("c%d", i+1)
	}
	copy(names, given)
	return names
}

// header reads the column names from the header, or generates them if the file has none. rowNames indicates that the
// first column holds R-style row names, for which the header has no field.
func (f *file) header(rowNames bool) error {
	var row readRow
	if err := f.read(&row); err == io.EOF {
		return f.Source.Errorf("the file is empty; expected a line of column names, then a line for each record")
	} else if err != nil {
		return err
	}
	f.seeLeading(&row)
	row.cells.unpack(row.fields)
	if rowNames {
		row.fields = append([]string{""}, row.fields...)
	}
	numbers := 0
	for at, field := range row.fields {
		if cell.ParseDecimal(field) == 0 && (field != "" || numbers == at) {
			f.headerWord = at
		}
		name := strings.TrimSpace(strings.Clone(field))
		if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
			return f.Source.LineErrorf(row.line, "the header is not UTF-8 text; check that this is a CSV file, or set data.encoding")
		}
		if _, err := strconv.ParseFloat(name, 64); err == nil {
			numbers++
		}
		f.names = append(f.names, name)
	}
	if !f.Options.Header {
		f.ahead = append(f.ahead, readRow{fields: slices.Clone(row.fields), line: row.line})
		return f.nameColumns()
	}
	f.headerFields = slices.Clone(row.fields)
	if numbers == len(f.names) {
		return f.Source.LineErrorf(row.line, "the first row holds numbers instead of column names; if the file has no header, use %s, and set data.names", remedy.Set("data.header", false))
	}
	return f.checkUnique(row.line)
}

// checkUnique handles duplicate column names. It renames the duplicates to name.1, name.2 and so on if the columns are
// being inferred or the job uses those numbered names. Otherwise it returns an error.
func (f *file) checkUnique(line int) error {
	o := f.Options
	for at, name := range numbered(f.names) {
		if name == f.names[at] {
			continue
		}
		if !o.Sniff && (o.Listed == nil || !o.Listed(name)) {
			return f.Source.LineErrorf(line, "column %q appears twice; rename one, or list the later one in data.columns as %q", f.names[at], name)
		}
		if o.Sniff {
			f.note("twice", line, "column %q appears twice; later ones are numbered, as in %q", f.names[at], name)
		}
		f.names[at] = name
	}
	return nil
}

// nameColumns sets the column names of a file that has no header, from the job's data.names or the defaults c1, c2, …
func (f *file) nameColumns() error {
	names := f.Options.givenNames(len(f.names))
	if given := len(names); given > 0 && given != len(f.names) {
		return &datafile.Error{Path: "data.names", Msg: fmt.Sprintf("the job lists %s, but %s has %s; list one name per column",
			wording.Plural(given, "name"), f.Source.Name, wording.Plural(len(f.names), "column"))}
	}
	f.names = f.Options.namesOf(len(f.names), names)
	return nil
}
