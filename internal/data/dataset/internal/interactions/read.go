package interactions

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These constants are the roles that a column can have. They index the results of roles and Interactions.columns.
const (
	userColumn = iota
	itemColumn
	timeColumn
	ratingColumn
)

// roles returns the names of the job fields that select the columns, indexed by userColumn, itemColumn and so on.
func roles() [4]string { return [4]string{"user", "item", "time", "rating"} }

func (o *Interactions) columns() [4]string { return [4]string{o.User, o.Item, o.Time, o.Rating} }

// readOptions returns the options for parsing a table. Its first argument is the preprocessing that was fitted on the
// training file, or nil if that file has not been read yet.
func (o *Interactions) readOptions(fit *shard.Fit, unlabelled bool) *tablefile.Options {
	version := rules.Default
	// The model is from release 0.4. This format has no data.rules field, so the version must be inferred.
	if fit != nil && !fit.Interactions.Extensible {
		version = rules.Unstated
	}
	return &tablefile.Options{Rules: version, Header: true, Quotes: true, Sniff: true, Separator: ',', Encoding: o.Encoding, Sheet: o.Sheet, Decimal: cmp.Or(o.Decimal, "."), Unlabeled: unlabelled,
		MissingWords: missingWords(fit), UsualMissing: true, Numeric: func(name string) bool { return name == o.Rating && name != "" }}
}

// missingWords returns the strings that mean a missing value. They include \N, the NULL of SQL exports, unless the
// model has \N as a user or item ID. Models from release 0.6 or older may have that.
func missingWords(fit *shard.Fit) []string {
	if fit != nil {
		// Ignore the error: a damaged index is reported when records are encoded.
		user, _ := index(fit.Interactions.Histories).find(cell.NullOfSQL, len(fit.Classes))
		if user != nil || slices.Contains(fit.Classes, cell.NullOfSQL) {
			return cell.DefaultMissing()
		}
	}
	return append(cell.DefaultMissing(), cell.NullOfSQL)
}

// open opens a split's file, and returns its rows and the indexes of its user, item, time and rating columns. The first
// n of these are required if the job specifies them. The index of an absent column is -1.
func (o *Interactions) open(ctx context.Context, e *core.Env, s core.Split, fit *shard.Fit, n int) (*tablefile.Rows, []int, error) {
	columns := o.columns()
	var wanted []shard.Column
	for _, name := range columns[:n] {
		if name != "" {
			wanted = append(wanted, shard.Column{Name: name, Decimal: cell.NoDecimals})
		}
	}
	file := tablefile.File{Field: s.Path, Name: s.Files.Path, Doing: "reading", Training: s.Fitted, Skips: s.Files.Skip > 0, Part: partition.Part{Skip: s.Files.Skip, Take: s.Files.Take}}
	options := o.readOptions(fit, s.Unlabelled)
	options.Named = slices.Concat(columns[:], s.Keep)
	rows, err := tablefile.Open(ctx, e.Dir, file, options, wanted)
	if err != nil {
		return nil, nil, err
	}
	at := slices.Repeat([]int{-1}, len(columns))
	for i, name := range columns {
		if name == "" {
			continue
		}
		if i >= n {
			if found, err := rows.Find([]string{name}); err == nil && !slices.Contains(at, found[0]) {
				at[i] = found[0]
			}
			continue
		}
		found, err := rows.FindFor("data."+roles()[i], []string{name})
		if err != nil {
			rows.Close() // Ignore the error: the file was only read.
			return nil, nil, err
		}
		at[i] = found[0]
	}
	return rows, at, nil
}

// ids assigns consecutive numbers to the distinct values of a column, in order of first appearance. Numeric values are
// normalized, so 12.0 and 12 are the same ID.
type ids struct {
	names   []string
	numbers map[string]int32
}

func (d *ids) add(field string) int32 {
	name := cell.Canonical(field)
	n, known := d.numbers[name]
	if !known {
		if d.numbers == nil {
			d.numbers = map[string]int32{}
		}
		n, name = int32(len(d.names)), strings.Clone(name)
		d.numbers[name], d.names = n, append(d.names, name)
	}
	return n
}

// row is one parsed table row, with the user and the item replaced by their numbers.
type row struct {
	user, item int32
	rating     float64 // rating is NaN if the row has no rating.
	time       cell.Time
}

// reader collects the rows of a table.
type reader struct {
	*tablefile.Rows
	// at holds the positions of the user, item, time and rating columns in the table. An absent column has the position
	// -1.
	at           []int
	users, items ids
	times        cell.Times
	lookalike    cell.Lookalike // lookalike inspects the times for values that could be misinterpreted.
	all          []row
	low, high    float64 // low and high are the lowest and the highest rating so far.
	missing      [ratingColumn]core.Skipped
}

// read reads a split's file, and returns the users' histories.
//
// An item counts as liked from a minimum rating on. If the training file has already been read, fit supplies that
// minimum. Otherwise it is data.min_rating or, by default, halfway between the file's lowest and highest ratings.
func (o *Interactions) read(ctx context.Context, e *core.Env, s core.Split, fit *shard.Fit) (*log, error) {
	rows, at, err := o.open(ctx, e, s, fit, ratingColumn+1)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	r := &reader{Rows: rows, at: at, times: cell.Dates(rules.Default), low: math.Inf(1), high: math.Inf(-1)}
	for err == nil {
		if err = rows.Next(); err == nil {
			err = r.add()
		}
	}
	switch {
	case err != io.EOF:
		return nil, err
	case len(r.all) == 0:
		return nil, rows.Source.Errorf("no row has a value in both %q and %q; check these columns and the settings skip and take", o.User, o.Item)
	case r.times.Settle(o.Dates, "") != nil:
		return nil, &core.Error{Path: "data.dates", File: s.Files.Path, Msg: fmt.Sprintf(
			"dates such as 01/02/2024 may begin with the day or the month; use %s or %s",
			remedy.Set("data.dates", cell.DayFirst), remedy.Set("data.dates", cell.MonthFirst))}
	}
	l := &log{users: r.users.names, items: r.items.names}
	if fit != nil {
		l.minRating = fit.Interactions.MinRating
	} else if o.MinRating != nil {
		l.minRating = *o.MinRating
	} else if r.low <= r.high {
		l.minRating = (r.low + r.high) / 2
	}
	c := collector{l.minRating, o.Repeats, make([]int, len(l.items))}
	for _, rows := range r.byUser() {
		l.histories = append(l.histories, c.history(rows))
	}
	l.sortItems()
	l.seen = r.describe(l, s)
	return l, nil
}

// add adds the current row, unless it lacks its user, its item or its time.
func (r *reader) add() (err error) {
	for role, at := range r.at[:ratingColumn] {
		if at < 0 {
			continue
		}
		if r.Missing(at, r.Field(at)) {
			r.missing[role] = core.Skipped{Count: r.missing[role].Count + 1, Line: cmp.Or(r.missing[role].Line, r.Line)}
			return nil
		}
		if err := r.CheckText(r.Names[at], r.Field(at)); err != nil {
			return err
		}
	}
	w := row{user: r.users.add(r.Field(r.at[userColumn])), item: r.items.add(r.Field(r.at[itemColumn])), rating: math.NaN()}
	if at := r.at[timeColumn]; at >= 0 {
		if w.time, err = r.Time(&r.times, at); err != nil {
			return err
		}
		r.lookalike.See(r.Field(at))
	}
	if at := r.at[ratingColumn]; at >= 0 && !r.Missing(at, r.Field(at)) {
		if w.rating, err = r.Parse(at, r.Field(at)); err != nil {
			return r.Source.LineErrorf(r.Line, "rating %q: %q is not a number; correct it, or leave it empty", r.Names[at], wording.Clip(r.Field(at)))
		}
		r.low, r.high = min(r.low, w.rating), max(r.high, w.rating)
	}
	r.all = append(r.all, w)
	return nil
}

// byUser yields each user's number and rows. The rows are sorted by time, and rows with equal times stay in file order.
func (r *reader) byUser() iter.Seq2[int, []row] {
	next := make([]int32, len(r.all)) // next[i] is the index of the next row that has the same user as row i, or -1.
	first := slices.Repeat([]int32{-1}, len(r.users.names))
	for i, w := range slices.Backward(r.all) {
		next[i], first[w.user] = first[w.user], int32(i)
	}
	return func(yield func(int, []row) bool) {
		var rows []row
		for user, i := range first {
			for rows = rows[:0]; i >= 0; i = next[i] {
				rows = append(rows, r.all[i])
			}
			slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(r.times.Value(a.time), r.times.Value(b.time)) })
			if !yield(user, rows) {
				return
			}
		}
	}
}

// reportRepeats records in the split's summary how many rows were dropped because their user already has the item. It
// adds a warning if they are at least a quarter of all rows.
func (l *log) reportRepeats(p *core.Part) {
	if l.repeated > 0 {
		p.Skipped = append(p.Skipped, core.Skipped{Count: l.repeated, Reason: "repeating an item of their user"})
	}
	if 4*l.repeated >= l.rows {
		topic := core.Topic{Kind: "repeats", Amount: fmt.Sprintf("%d of %d rows", l.repeated, l.rows)}
		core.NotesOf(p).Warnings = append(core.NotesOf(p).Warnings, core.About(p, topic, core.Warning{Field: "data.repeats", File: p.File, Message: fmt.Sprintf(
			"%s repeat an earlier user-item pair and are left out, because only new items are recommended; to recommend items again, train with %s",
			topic.Amount, remedy.Set("data.repeats", true))}))
	}
}

// timeDoubt returns a warning if the dates may have been misinterpreted, which could change the order of the items.
// Otherwise it returns "".
func (r *reader) timeDoubt() string {
	if !r.times.Dates() {
		return ""
	}
	if v := r.lookalike.CheckYears(); !v.Rejected && v.Doubt != "" {
		return v.Doubt + "; if " + v.Unless + ", write them like 2025-01-24"
	}
	return r.lookalike.Warning()
}

// describe returns the summary of the file that was read, with its skipped rows and warnings.
func (r *reader) describe(l *log, split core.Split) core.Part {
	file := split.Files.Path
	p := core.Part{File: file, Encoding: r.Encoding(), Separator: r.Separator(), Skipped: core.SkippedRows(r.Rows), Columns: []core.PartColumn{
		{Name: r.Names[r.at[userColumn]], Type: core.ColID, Different: len(l.users)},
		{Name: r.Names[r.at[itemColumn]], Type: core.ColID, Different: len(l.items), Words: core.MostFrequent(l.items, l.likes)},
	}}
	skip := func(s core.Skipped, format string, args ...any) {
		s.Reason = fmt.Sprintf(format, args...)
		if s.Count > 0 {
			p.Skipped = append(p.Skipped, s)
		}
	}
	warn := func(topic core.Topic, field, format string, args ...any) {
		core.NotesOf(&p).Warnings = append(core.NotesOf(&p).Warnings, core.About(&p, topic, core.Warning{Field: field, File: file, Message: fmt.Sprintf(format, args...)}))
	}
	for role, s := range r.missing {
		if s.Count > 0 {
			skip(s, "without a value of %q", r.Names[r.at[role]])
			topic := core.Topic{Kind: "missing " + roles()[role], Amount: wording.Plural(int(s.Count), "row")}
			warn(topic, "data."+roles()[role], "left out %s with no value in column %q; the first is in line %d", topic.Amount, r.Names[r.at[role]], s.Line)
		}
	}
	var all, liked int64
	for _, h := range l.histories {
		all, liked = all+int64(len(h)), liked+int64(h.liked())
	}
	l.rows, l.repeated = int64(len(r.all)), int64(len(r.all))-all
	// Report repeated items only for the training file here. For a validation or test file, Interactions.later reports
	// them, because it also counts repeats of training items.
	if split.Path == "data.train" {
		l.reportRepeats(&p)
	}
	skip(core.Skipped{Count: all - liked}, "with a rating below %v, which only count as owned", l.minRating)
	if 2*liked < all {
		warn(core.Topic{Kind: "few liked", Amount: fmt.Sprintf("%d of %d", liked, all)}, "data.min_rating", "with a minimum rating of %v, only %d of %d ratings count as liked; lower it, or remove data.rating if the column is a quantity rather than a rating", l.minRating, liked, all)
	}
	if doubt := r.timeDoubt(); doubt != "" {
		warn(core.Topic{Kind: "doubtful times"}, "data.time", "%s", doubt)
	}
	if l.sortedByItem() {
		warn(core.Topic{}, "data.time", "each user's rows are sorted by item id, not by time. "+
			"The model will learn that order, and its metrics will look too good. Set data.time to the time column, or shuffle the rows")
	}
	for _, n := range r.Notes {
		core.NotesOf(&p).Warnings = append(core.NotesOf(&p).Warnings, core.NoteWarning(&p, r.Rows, n))
	}
	return p
}
