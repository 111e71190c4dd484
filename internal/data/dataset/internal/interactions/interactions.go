// Package interactions reads a table of users and their items, such as purchases or ratings, and turns it into records
// for a recommender.
//
// A user's history lists the user's items in chronological order. An item counts as liked unless it has a low rating. A
// record cuts a history just before a liked item. The part before the cut gives three inputs, and the part after it
// gives the target:
//
//	history   a  b  (c)  d  e | f  (g)  h        (c) and (g) have low ratings
//	items     a b d e                            the last liked items, which the network reads
//	recent    d e                                the last few of those
//	owned     a b c d e                          left out of the softmax and the metrics
//	target    f h                                the next liked items, at most 10
//
// By default, a history contains each item only once. With Interactions.Repeats it has one entry per row. The input
// "owned" then holds only the items with low ratings, so that all other items can be recommended again.
//
// The training set cuts each history at several places. A held-out set has one record per user, whose target is the end
// of the history. For prediction, a record only identifies a user. Its input is the user's whole history, which is
// stored with the model, plus any items that the prediction input adds.
//
// Reading a table takes about 60 bytes of memory per row.
package interactions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Interactions holds the options of a table for recommendations. Each row records that a user has an item, for example
// through a purchase or a rating.
type Interactions struct {
	// User and Item are the columns that hold the user IDs and the item IDs.
	User, Item string
	// Time is the column by which each user's items are sorted. If it is "", the file order is used. Dates is the order
	// of day and month in ambiguous dates: "dmy" or "mdy".
	Time, Dates string
	// Rating is the column of numeric ratings, or "" if there is none. An item that is rated below MinRating counts as
	// owned, but not as liked. If MinRating is nil, the threshold is halfway between the lowest and the highest rating.
	Rating    string
	MinRating *float64
	// Length is the number of a user's most recent liked items that the network reads. Stride is the number of liked
	// items between a user's consecutive training records.
	Length, Stride int
	// Encoding, Sheet and Decimal have the same meaning as in the CSV options, except that an empty Decimal means ".".
	Encoding, Sheet, Decimal string
	// Repeats means that users choose the same items repeatedly, so that an item which a user already has may be
	// recommended.
	Repeats bool
}

// Name is the name of the format.
const Name = "interactions"

// These are the indexes of a record's inputs.
const (
	ItemsInput = iota
	RecentInput
	OwnedInput
)

const (
	// recentItems is the maximum number of items in the input "recent".
	recentItems = 5
	// maxFit is the maximum number of bytes that the item IDs and the histories may take in a job's manifests.
	// Manifests are replicated through Raft and sent in gRPC messages, which are limited to 64 MiB.
	maxFit = 32 << 20
)

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Interactions) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: planes, Load: o.load, Each: o.each, Values: o.values}
}

// Format returns the catalog entry of the "interactions" format, with its job fields and their decoder.
func Format() core.Format {
	// Start from the file fields of a table. Remove seed and group, because this format holds out nothing at random.
	fields := core.FilesFields("path", "group")
	for i := range fields {
		fields[i].Fields = slices.DeleteFunc(fields[i].Fields, func(f nn.Field) bool { return f.Name == "seed" || f.Name == "group" })
	}
	return core.Format{
		Entry: nn.Entry{
			Name: Name,
			Summary: "a table of user-item interactions, for recommendations. The model predicts a user's next items from the inputs `items`, `recent` " +
				"and `owned`. A split with a `fraction` holds out the last items of each user, at most 10",
			Fields: append(fields,
				nn.Field{Name: "user", Type: nn.TypeText, Required: true, Summary: "the column that identifies the user"},
				nn.Field{Name: "item", Type: nn.TypeText, Required: true, Summary: "the column that identifies the item"},
				nn.Field{Name: "time", Type: nn.TypeText, Summary: "the column of dates or numbers by which each user's items are sorted. By default, the order of the rows is used"},
				nn.Field{Name: "dates", Type: nn.TypeText, Values: []string{cell.DayFirst, cell.MonthFirst}, Summary: "order of day and month in ambiguous dates such as 01/02/2024"},
				nn.Field{Name: "rating", Type: nn.TypeText, Summary: "a column of numbers that say how much the user likes the item"},
				nn.Field{Name: "min_rating", Type: nn.TypeNumber,
					Summary: "the lowest rating at which an item counts as liked. The model learns to predict only liked items. The default is halfway " +
						"between the lowest and the highest rating"},
				nn.Field{Name: "repeats", Type: nn.TypeBoolean,
					Summary: "allows repeat purchases, as in a supermarket. Every row then counts, and the model can recommend items that the user already " +
						"has. By default, rows with the same user and item are merged, and a user's own items are never recommended"},
				nn.Field{Name: "length", Type: nn.TypeInteger, Default: 200, Min: core.Bound(1), Max: core.Bound(1 << 12),
					Summary: fmt.Sprintf("how many of a user's most recently liked items the input `items` holds. The input `recent` holds the last %d", recentItems)},
				nn.Field{Name: "stride", Type: nn.TypeInteger, Default: 1, Min: core.Bound(1), Max: core.Bound(ranking.Cutoff), Summary: "each user's history is cut at several " +
					"points to make training records. This is the number of liked items between two cuts"},
				core.EncodingField(),
				nn.Field{Name: "decimal", Type: nn.TypeText, Values: []string{".", ","}, Summary: "the decimal separator for ambiguous ratings such as 3,125. The default is a point"},
				nn.Field{Name: "sheet", Type: nn.TypeText, Summary: "the sheet of an Excel workbook"}),
		},
		Decode: decode,
	}
}

func decode(a nn.Args, bad core.Reporter) core.Options {
	o := &Interactions{User: a.Text("user"), Item: a.Text("item"), Time: a.Text("time"), Dates: a.Text("dates"), Rating: a.Text("rating"),
		Length: a.Int("length"), Stride: a.Int("stride"), Encoding: a.Text("encoding"), Sheet: a.Text("sheet"), Decimal: a.Text("decimal"),
		Repeats: a.Has("repeats") && a.Bool("repeats")}
	core.CheckEncoding(o.Encoding, bad)
	if a.Has("min_rating") {
		o.MinRating = new(a.Float("min_rating"))
		if o.Rating == "" {
			bad("min_rating", "min_rating requires a rating column; set data.rating, or remove min_rating")
		}
	}
	columns := o.columns()
	for i, name := range columns {
		switch first := slices.Index(columns[:], name); {
		case name == "" && i <= itemColumn:
			bad(roles()[i], "the column name is empty; set it to a column of the table")
		case name != "" && first < i:
			bad(roles()[i], "column %q is already used as the %s column; choose a different one", name, roles()[first])
		}
	}
	return o
}

func (o *Interactions) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	l, err := o.read(ctx, e, s, nil)
	if err != nil {
		return nil, err
	}
	m.Fit.Columns = []shard.Column{{Name: o.User, Type: core.ColID}}
	m.Fit.Classes, m.Fit.Interactions = l.items, &shard.Interactions{MinRating: l.minRating, Likes: l.likes, Histories: l.index(), Extensible: true}
	size := len(m.Fit.Interactions.Histories) * 4 / 3 // The histories are stored in base64.
	for _, item := range l.items {
		size += 3 * (len(item) + 4) // The manifest of each of the three splits contains the item IDs.
	}
	if size > maxFit {
		return nil, &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf("the data is too large for a recommender: the histories of %d users and the ids of %d items "+
			"take %d MiB in the model file, and the limit is %d MiB. Leave out old rows or inactive users, or shorten the ids", len(l.users), len(l.items), size>>20+1, maxFit>>20)}
	}
	n := len(l.items)
	feature := func(name string, length int) shard.Feature {
		return shard.Feature{Name: name, Columns: []string{o.Item}, Shape: []int{length}, Tokens: n, Variable: true}
	}
	m.Input = shard.Input{Features: []shard.Feature{feature("items", max(o.Length, 1)), feature("recent", recentItems), feature("owned", n)},
		Target: shard.Target{Kind: shard.Class, Classes: n, Shape: []int{ranking.Cutoff}}}
	if m.Planes, err = planes(m, true); err != nil {
		return nil, err
	}
	return o.table(ctx, e, s, m, l)
}

func planes(m *shard.Manifest, labelled bool) (all []shard.Plane, err error) {
	n, f := len(m.Fit.Classes), m.Input.Features
	if m.Fit.Interactions == nil || len(f) != OwnedInput+1 || m.Input.Target.Classes != n || len(m.Fit.Interactions.Likes) != n ||
		slices.ContainsFunc(f, func(f shard.Feature) bool { return len(f.Shape) != 1 || f.Shape[0] < 1 || f.Tokens != n }) {
		return nil, errors.New("the model was not trained on data of format interactions; use the job that trained it")
	}
	for _, f := range f {
		all = append(all, shard.Plane{Role: shard.RoleTokens, Name: f.Name, Type: core.TokenType(n), Count: f.Shape[0], Variable: true})
	}
	if labelled {
		all = append(all, shard.Plane{Role: shard.RoleClass, Type: core.TokenType(n), Count: ranking.Cutoff})
	}
	return all, nil
}
