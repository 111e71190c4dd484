package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Unnest repeats a row of retrieval data for each text of the list in its column Positive.
//
// With a Label, the row is also repeated for each text of the Negatives, which then stands in the column
// Positive. The column Label is added, with 1 for positives and 0 for negatives. A file that has that column
// consists of such pairs already.
type Unnest struct {
	Positive  string
	Negatives []string
	Label     string
}

// repetitions are the rows that the current row of the file still has to give.
type repetitions struct {
	texts     []string
	positives int // how many of the texts
	at, label int // the columns to fill; label is -1 if there is none
}

// Next reads the next row of the split. It returns io.EOF after the last. Empty rows, as
// spreadsheets leave them, are left out; in a series and in new records only those at the end of a file, as
// the others hold a place. The repetitions of a row have its Number, so a split keeps them together.
func (r *Rows) Next() error {
	p := &r.repetitions
	for r.Repeated = len(p.texts) > 0; len(p.texts) == 0; {
		if err := r.nextRow(); err != nil || r.Options.Unnest.Positive == "" || !r.unnest() {
			return err
		}
	}
	if r.fields[p.at], p.texts = p.texts[0], p.texts[1:]; p.label >= 0 {
		r.fields[p.label] = "0"
		if p.positives > 0 {
			r.fields[p.label] = "1"
		}
	}
	p.positives--
	return nil
}

// unnest prepares the repetitions of the row. It returns false if the row stays as it is.
func (r *Rows) unnest() bool {
	u := r.Options.Unnest
	p := repetitions{at: slices.Index(r.Names, u.Positive), label: -1}
	if u.Label != "" {
		p.label = slices.Index(r.Names, u.Label)
	}
	if p.at < 0 || p.label >= 0 && r.inFile(p.label) >= 0 {
		return false
	}
	var isList bool
	if p.texts, isList = cell.TextList(r.Text(p.at)); !isList && p.label < 0 {
		return false
	}
	if p.positives = len(p.texts); p.positives == 0 && p.label < 0 {
		r.note("no positive", r.Line, "column %q is an empty list; such rows are left out", u.Positive)
	}
	for _, name := range u.Negatives {
		if at := slices.Index(r.Names, name); at >= 0 {
			texts, _ := cell.TextList(r.Text(at))
			p.texts = append(p.texts, texts...)
		}
	}
	r.repetitions = p
	return true
}
