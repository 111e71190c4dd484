package interactions

import (
	"cmp"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// shortHistory is the length up to which a user's history is encoded again for each of the user's records. Only longer
// histories are cached, which saves memory.
const shortHistory = 64

// extender encodes records for prediction. It extends each user's history from the training data with the items that
// the input rows give for that user.
//
// For each stream of input, call begin, then add for every row that may have an item, then end, and finally complete
// for each record.
type extender struct {
	o       *Interactions
	encoder recordEncoder
	numbers map[string]int32 // numbers maps each item of the training data to its index plus 1. It is built on first use.
	collector

	r     *reader
	users []extension // users holds each user's extended history. It is indexed by the user numbers that the reader assigns.
}

// extension holds one user's history, extended by the items in the prediction input.
type extension struct {
	history history
	// leftOut explains why the first of the user's ignored items was ignored. It is "" if no item was ignored.
	leftOut string
	err     error
	// encoded caches the encoded history. It is nil until a record needs it, and stays nil for short histories.
	encoded *core.Record
}

func (o *Interactions) newExtender(m *shard.Manifest) *extender {
	return &extender{o: o, encoder: recordEncoder{m: m, repeats: o.Repeats}}
}

func (x *extender) begin(rows *tablefile.Rows, at []int) {
	x.r, x.users = &reader{Rows: rows, at: at, times: cell.Dates(rules.Default)}, nil
}

// add collects the item of the current row, and reports whether this is the first row of its user. A row without a user
// always counts as a first row.
func (x *extender) add() (first bool) {
	r := x.r
	if at := r.at[userColumn]; r.Missing(at, r.Field(at)) {
		return true
	}
	user := int(r.users.add(r.Field(r.at[userColumn])))
	first = user == len(x.users)
	if first {
		x.users = append(x.users, extension{})
	}
	if u, at, n := &x.users[user], r.at[itemColumn], len(r.all); u.err == nil && !r.Missing(at, r.Field(at)) {
		u.err = r.add()
		if len(r.all) == n {
			u.leftOut = cmp.Or(u.leftOut, fmt.Sprintf("%q lacks its user or its time", wording.Clip(r.Field(at))))
		}
	}
	return first
}

// end builds the extended history of each user that add has seen.
func (x *extender) end() {
	fit := &x.encoder.m.Fit
	if x.numbers == nil && len(x.users) > 0 {
		x.numbers, x.collector = numbersOf(fit.Classes), collector{fit.Interactions.MinRating, x.o.Repeats, make([]int, len(fit.Classes))}
	}
	_ = x.r.times.Settle(x.o.Dates, "") // Ignore the error: dates that remain ambiguous are sorted as if the day came first.
	var all []row
	for user, rows := range x.r.byUser() {
		u := &x.users[user]
		stored, err := index(fit.Interactions.Histories).find(x.r.users.names[user], len(fit.Classes))
		all, u.err = all[:0], cmp.Or(err, u.err)
		for _, e := range stored {
			all = append(all, row{item: e.item(), rating: math.NaN()})
			if !e.liked() {
				all[len(all)-1].rating = math.Inf(-1)
			}
		}
		for _, w := range rows {
			name := x.r.items.names[w.item]
			w.item = x.numbers[name] - 1
			if w.item >= 0 {
				all = append(all, w)
			} else if u.leftOut == "" {
				u.leftOut = fmt.Sprintf("%q is not in the training data", wording.Clip(name))
			}
		}
		u.history = x.history(all)
	}
}

// complete encodes the whole history of a record's user as the record's input, and returns the record. The caller must
// already have set the record's file position and its User field.
func (x *extender) complete(r core.Record) (core.Record, error) {
	fit, name := &x.encoder.m.Fit, cell.Canonical(r.User)
	user, extended := x.r.users.numbers[name]
	var u extension
	if extended {
		u = x.users[user]
	} else {
		u.history, u.err = index(fit.Interactions.Histories).find(name, len(fit.Classes))
	}
	encoded := u.encoded
	if encoded == nil {
		record := x.encoder.encode(cut{past: u.history})
		encoded = &record
		if extended && len(u.history) > shortHistory {
			x.users[user].encoded = record.Clone()
		}
	}
	*core.DataOf(&r) = *core.DataOf(encoded)
	warn := func(field, format string, args ...any) {
		r.Warnings = append(r.Warnings, core.Warning{Field: field, Message: fmt.Sprintf(format, args...)})
	}
	if len(u.history) == 0 {
		warn("data.user", "%s %q is not in the training data, so the most popular items are recommended", x.o.User, wording.Clip(r.User))
	}
	if u.leftOut != "" {
		warn("data.item", "%s %s, so it is not used as history", x.o.Item, u.leftOut)
	}
	if x.r.at[itemColumn] >= 0 && !fit.Interactions.Extensible {
		warn("data.item", "column %q is ignored, because the model was trained with lockstep 0.4; retrain the model to use these items as history", x.o.Item)
	}
	return r, u.err
}
