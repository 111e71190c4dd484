package tablefile

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Unnest describes how a row of retrieval data is expanded into several rows. The row is repeated once for each text in
// the list in its Positive column.
//
// If Label is set, the row is also repeated for each text in the Negatives columns, with that text placed in the
// Positive column. A column called Label is added, which holds 1 for positives and 0 for negatives. A file that already
// has that column is assumed to consist of such pairs, and is not expanded.
type Unnest struct {
	Positive  string
	Negatives []string
	Label     string
}

// repetitions holds the texts from the current row's lists that have not been returned as rows yet.
type repetitions struct {
	texts     []string
	positives int // how many of the leading texts are positives
	// at is the index of the column that receives each text from the lists. The field label is the index of the column
	// that marks the text as positive or negative, or -1 if there is no such column.
	at, label int
}

// Next advances to the next row of the split, and returns io.EOF after the last one.
//
// Blank rows, such as spreadsheets leave behind, are skipped. In a time series and in records to predict, a row's
// position matters, so only the blank rows at the end of a file are skipped. All rows that are expanded from one row's
// lists share its Number, so they stay in the same split.
func (r *Rows) Next() error {
	p := &r.repetitions
	for r.Repeated = len(p.texts) > 0; len(p.texts) == 0; {
		if err := r.nextRow(); err != nil || r.Options.Unnest.Positive == "" || !r.unnest() {
			return err
		}
	}
	r.fields[p.at], p.texts = p.texts[0], p.texts[1:]
	if p.label >= 0 {
		r.fields[p.label] = "0"
		if p.positives > 0 {
			r.fields[p.label] = "1"
		}
	}
	p.positives--
	return nil
}

// unnest collects the texts into which the current row's lists expand. It returns false if the row needs no expansion.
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
	p.texts, isList = cell.TextList(r.Text(p.at))
	if !isList && p.label < 0 {
		return false
	}
	p.positives = len(p.texts)
	if p.positives == 0 && p.label < 0 {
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
