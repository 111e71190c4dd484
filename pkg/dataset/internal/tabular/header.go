package tabular

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxTitleRows is the largest number of rows, such as a title, above the names of the columns.
const maxTitleRows = 20

// begin finds the names of the columns, and the separator if it is not the expected one.
func (r *Rows) begin(wanted []shard.Column) error {
	typed, err := r.beginTyped(wanted)
	if typed {
		return err
	}
	if r.text, err = r.openText(); err != nil {
		return err
	}
	head, err := r.text.Peek(r.text.Size())
	r.whole = err == io.EOF
	r.keepEncoding()
	if textfile.IsJSON(head) || len(head) > 0 && namedJSON(r.Source.Name) { // if it is not valid, the error says why
		return r.beginJSON(wanted)
	}
	if end := bytes.LastIndexByte(head, '\n'); end >= 0 && !r.whole {
		head = head[:end+1]
	}
	f := textfile.Format{Separator: r.Options.Separator, Quotes: r.Options.Quotes}
	f, r.Above = r.layout(f, head, wanted)
	head = bytes.Clone(head) // reading moves the buffer
	early, again := headRows(head, f), headRows(head, f)
	r.Reader = textfile.NewRows(r.text.Reader, f)
	r.useCache("text", r.encodingSettings(), f)
	for range r.Above {
		_, _ = early.Next() // as the next line
		_, _ = again.Next()
		if err := r.readFile().err; err != nil {
			return r.Source.Unreadable(err)
		}
	}
	if err := r.header(); err != nil {
		return err
	}
	if err := r.checkAligned(head, f, wanted); err != nil {
		return err
	}
	r.Columns = make([]Column, len(r.Names))
	for i, at := range r.rename(wanted) {
		if at >= 0 {
			r.Columns[at].expect(wanted[i], r.fitted)
		}
	}
	for at, name := range r.Names {
		r.Columns[at].isNumber = r.Options.Numeric(name)
	}
	r.findRemarks(again, wanted)
	return r.survey(func() *readRow {
		fields, err := early.Next()
		return &readRow{fields: fields, err: err}
	}, r.whole)
}

// openText returns the text of the current file from its beginning.
func (r *Rows) openText() (*textfile.Text, error) {
	if r.isKnownWestern() {
		return r.Source.Text(r.files.ctx, textfile.Windows1252, true)
	}
	return r.Source.Text(r.files.ctx, r.Options.Encoding, r.fitted)
}

// headRows returns the rows of the beginning of a table.
func headRows(head []byte, f textfile.Format) *textfile.Rows {
	return textfile.NewRows(bufio.NewReaderSize(bytes.NewReader(head), len(head)+1), f)
}

// namesOf names the columns of a table without a header.
func (o *Options) namesOf(columns int, given []string) []string {
	names := make([]string, columns)
	for i := range names {
		names[i] = fmt.Sprintf("c%d", i+1)
	}
	copy(names, given)
	return names
}

// header reads or makes up the names of the columns.
func (r *Rows) header() error {
	if err := r.read(); err == io.EOF {
		return r.Source.Errorf("is empty; expected a line of column names, then a line for each record")
	} else if err != nil {
		return err
	}
	r.cells.unpack(r.fields)
	numbers := 0
	for at, f := range r.fields {
		if textfile.ParseDecimal(f) == 0 && (f != "" || numbers == at) {
			r.headerWord = at
		}
		name := strings.TrimSpace(strings.Clone(f))
		if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
			return r.Source.LineErrorf(r.Line, "is not text in UTF-8; give a CSV file, or set encoding")
		}
		if _, err := strconv.ParseFloat(name, 64); err == nil {
			numbers++
		}
		r.Names = append(r.Names, name)
	}
	if !r.Options.Header {
		r.ahead = append(r.ahead, readRow{fields: slices.Clone(r.fields), line: r.Line})
		return r.nameColumns()
	}
	r.headerFields = slices.Clone(r.fields)
	if numbers == len(r.Names) {
		return r.Source.LineErrorf(r.Line, "holds numbers where the column names should be; set header: false and names")
	}
	return r.checkUnique(r.Line)
}

// checkUnique numbers the names that recur, if the columns are being inferred or the job lists them so.
func (r *Rows) checkUnique(line int) error {
	o := r.Options
	for at, name := range numbered(r.Names) {
		if name == r.Names[at] {
			continue
		}
		if !o.Sniff && (o.Listed == nil || !o.Listed(name)) {
			return r.Source.LineErrorf(line, "column %q is there twice; rename one, or give the later one a type as %q", r.Names[at], name)
		}
		if o.Sniff {
			r.note("twice", line, "column %q is there twice; later ones are numbered, as in %q", r.Names[at], name)
		}
		r.Names[at] = name
	}
	return nil
}

// nameColumns gives the columns of a table without a header their names.
func (r *Rows) nameColumns() error {
	names := r.Options.givenNames(len(r.Names))
	if given := len(names); given > 0 && given != len(r.Names) {
		return &source.Error{Path: "data.names", Msg: fmt.Sprintf("gives %s, but %s has %s",
			wording.Plural(given, "name"), r.Source.Name, wording.Plural(len(r.Names), "column"))}
	}
	r.Names = r.Options.namesOf(len(r.Names), names)
	return nil
}
