package tables

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/parallel"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// learner reads one column of the training rows and passes its values to the Fitter that learns the column's encoding.
type learner struct {
	encoder.Fitter
	opts            *CSV
	at              int
	name, kind      string
	masked          bool // The column is a target whose missing values are masked out of the loss.
	mask            int  // index of the field that holds the target's loss mask, or -1
	values, missing int64
	lists           int64                 // how many values of a text column were lists
	longest         int                   // length of the longest list in a column of hard negatives
	numbers         *encoder.NumberFitter // the embedded Fitter with its concrete type if the column is numeric; nil otherwise
	pending         []float64             // numbers collected since the last call to fitPending
	fitting         []float64             // numbers that fitPending is passing to the fitter in the background
	optional        bool                  // At least one row has no value in this column.
	token           bool                  // The column is encoded as a single token, because it shares the model's only input with text columns.
}

// newLearners returns a learner for each column that is not ignored. The learners are in the order of the named inputs
// if there are any, and otherwise in file order.
func newLearners(o *CSV, rows *tablefile.Rows) []*learner {
	var all []*learner
	text := core.TokenFitter(o.Text) // All text columns share one vocabulary.
	exact, hasTokens := !o.rules().LooseCategories(), o.hasTokens()
	for at, name := range rows.Names {
		l := &learner{opts: o, at: at, name: name, kind: ColumnType(o, name), masked: o.output(name).Target != "", mask: maskField(o, rows, name)}
		l.token = hasTokens && o.mayBeToken(name)
		switch {
		case l.kind == core.ColIgnore || name == "" || rows.Columns[at].Remarks:
			continue
		case l.kind == core.ColImage || l.kind == core.ColText && o.isPretrained(InputOfColumn(o, name)):
			l.Fitter = noFitter{}
		case l.kind == core.ColText:
			l.Fitter = text
		case l.kind == core.ColID:
			l.Fitter = &encoder.CategoryFitter{Max: maxIDs, Exact: exact}
		case l.kind == core.ColCategory && IsTarget(o, name):
			l.Fitter = &encoder.CategoryFitter{Max: maxClasses, Exact: exact}
		case l.kind == core.ColCategory:
			l.Fitter = &encoder.CategoryFitter{Max: maxCategories, Limit: o.MaxCategories, Exact: exact}
		case l.kind == core.ColList && IsTarget(o, name):
			l.Fitter = encoder.NewListFitter(encoder.CategoryFitter{Max: maxCategories, Exact: exact})
		case l.kind == core.ColList:
			l.Fitter = encoder.NewListFitter(encoder.CategoryFitter{Max: maxCategories, Limit: o.MaxCategories, Exact: exact})
		case l.kind == core.ColVector:
			l.Fitter = encoder.NewVectorFitter(o.Normalise, o.Missing)
		case l.kind == core.ColDate:
			l.Fitter = &encoder.DateFitter{Order: o.Dates, Times: cell.Dates(o.rules())}
		default:
			l.numbers = newNumberFitter(o, name, l.token)
			l.Fitter = l.numbers
		}
		all = append(all, l)
	}
	order := map[string]int{}
	for i, name := range slices.Backward(inputColumns(o)) {
		order[name] = i + 1
	}
	slices.SortStableFunc(all, func(a, b *learner) int { return order[a.name] - order[b.name] })
	return all
}

func newNumberFitter(o *CSV, name string, token bool) *encoder.NumberFitter {
	f := &encoder.NumberFitter{Normalize: o.Normalise, Impute: o.Missing}
	if o.Missing == "last" { // The first row of a time series has no previous value to carry forward, so it gets the mean.
		f.Impute = "mean"
	}
	if o.output(name).Unscaled {
		f.Normalize = "none"
	} else if IsTarget(o, name) {
		f.Normalize = o.NormaliseTarget
	} else if token {
		f.Normalize = "quantile"
	}
	return f
}

// see reads the column's field from the current row and adds it to the fit.
func (l *learner) see(rows *tablefile.Rows) (err error) {
	if l.numbers != nil && !l.masked {
		if v, ok := rows.Plain(l.at); ok {
			l.values, l.pending = l.values+1, append(l.pending, v)
			return nil
		}
	}
	v := encoder.Value{Text: canonicalField(rows, l.at)}
	if l.masked {
		if weight, err := targetWeight(rows, l.at, l.kind, l.mask); weight == 0 {
			return err
		}
	} else if isMissing(rows, l.at, l.kind) {
		l.missing++
		return checkMissing(l.opts, rows, l.name, v.Text)
	}
	if l.kind == core.ColNumber {
		v.Number, err = rows.Parse(l.at, v.Text)
	} else {
		err = rows.CheckText(l.name, v.Text)
	}
	l.values++
	if err != nil {
		return err
	}
	if l.numbers != nil {
		l.pending = append(l.pending, v.Number)
		return nil
	}
	if l.kind == core.ColText {
		v.Text = l.seeText(v.Text)
	}
	switch err := l.Add(v); {
	case err == nil:
		return nil
	case !errors.Is(err, encoder.ErrTooMany):
		return rows.Source.LineErrorf(rows.Line, "column %q: %q %v; correct it", l.name, wording.Clip(v.Text), err)
	case l.kind == core.ColList && IsTarget(l.opts, l.name):
		return rows.Source.LineErrorf(rows.Line, "target %q has more than %d distinct labels; check whether it is free text rather than a list of labels", l.name, maxCategories)
	case l.kind == core.ColText:
		return rows.Source.LineErrorf(rows.Line, "column %q has more than %d different tokens; use %s",
			l.name, encoder.MaxDistinctTokens, remedy.Set("data.tokens", "char"))
	case l.kind == core.ColID:
		return rows.Source.LineErrorf(rows.Line, "column %q has more than %d ids; use %s", l.name, maxIDs, remedy.Column(l.name, "ignore"))
	case IsTarget(l.opts, l.name):
		return rows.Source.LineErrorf(rows.Line, "target %q has more than %d classes; if it is numeric, give it the type number", l.name, maxClasses)
	}
	return rows.Source.LineErrorf(rows.Line, "column %q has more than %d categories; use %s, or %s (or id)",
		l.name, maxCategories, remedy.Set("data.max_categories", remedy.Verbatim("N")), remedy.Column(l.name, "ignore"))
}

// seeGaps marks a column as optional if its value in the current row is missing or empty. An empty field counts because
// that is how an absent list appears.
func seeGaps(learners []*learner, rows *tablefile.Rows) {
	for _, l := range learners {
		l.optional = l.optional || isMissing(rows, l.at, l.kind) || l.kind != core.ColNumber && rows.Field(l.at) == ""
	}
}

// fitColumns finishes fitting every column, and returns the fitted columns with one error value for each. Results that
// the columns share, such as the vocabulary, are stored in the given shard.Fit.
func fitColumns(learners []*learner, rows *tablefile.Rows, fit *shard.Fit) ([]shard.Column, []error) {
	fitPending(learners)()
	columns, errs := make([]shard.Column, len(learners)), make([]error, len(learners))
	parallel.For(len(learners), func(i int) {
		if l := learners[i]; l.numbers != nil {
			l.numbers.Fit(&columns[i], nil)
		}
	})
	for i, l := range learners {
		columns[i], errs[i] = l.complete(columns[i], rows, fit)
	}
	return columns, errs
}

// complete finishes the fit of one column and validates it. On entry, c holds only the fitted scaling of a numeric
// column, and is otherwise empty.
func (l *learner) complete(c shard.Column, rows *tablefile.Rows, fit *shard.Fit) (_ shard.Column, err error) {
	o := l.opts
	c.Name, c.Type, c.Token = l.name, l.kind, l.token
	c.Indicator = o.MissingIndicator && (l.missing > 0 || o.scoresAnomalies()) && isDense(l.kind) && !c.Token
	c.Optional = l.optional
	dates, _ := l.Fitter.(*encoder.DateFitter)
	// The training rows leave the day/month order ambiguous, but the held-out rows may resolve it.
	if dates != nil && dates.Settle() != nil {
		dates.Order = rows.DateOrder(l.at, "")
	}
	switch {
	case l.values == 0 && l.masked:
		return c, rows.Source.Errorf("target %q is missing or masked in every training row; fill it in, or remove its output", l.name)
	case l.values == 0 && IsTarget(o, l.name) && !o.isSeries:
		return c, rows.Source.Errorf("target %q has no values in the training set; fill it in", l.name)
	// A missing-value indicator cannot rescue an empty vector column, because the vector's length is unknown.
	case l.values == 0 && (!c.Indicator || l.kind == core.ColVector):
		return c, rows.Source.Errorf("column %q has no values in the training set; use %s", l.name, remedy.Column(l.name, "ignore"))
	case dates != nil && dates.Settle() != nil:
		return c, rows.Source.Errorf("column %q: dates such as 01/02/2024 may begin with the day or the month; use %s or %s",
			l.name, remedy.Set("data.dates", cell.DayFirst), remedy.Set("data.dates", cell.MonthFirst))
	}
	if l.numbers == nil {
		l.Fit(&c, fit)
	}
	// Use the class order from the Hugging Face metadata, so that the model numbers the classes as the dataset does.
	if own := rows.Columns[l.at]; own.Feature == l.kind && IsTarget(o, l.name) {
		c.Categories = own.Classes
	}
	switch {
	case l.kind == core.ColNumber:
		c.Decimal, c.Unit = rows.Columns[l.at].Decimal(), rows.Columns[l.at].Unit
	case l.kind == core.ColText:
		err = l.completeText(&c, rows)
	case l.kind == core.ColImage:
		err = fitImage(o, &c)
	case l.kind == core.ColList && c.Width() == 0:
		err = rows.Source.Errorf("column %q has only empty lists in the training set; fill it in, or use %s", l.name, remedy.Column(l.name, "ignore"))
	}
	return c, err
}

// noFitter is the fitter for columns that need no fitting: images, and texts that have a pretrained tokenizer.
type noFitter struct{}

// Add implements encoder.Fitter.
func (noFitter) Add(encoder.Value) error { return nil }

// Fit implements encoder.Fitter.
func (noFitter) Fit(*shard.Column, *shard.Fit) {}
