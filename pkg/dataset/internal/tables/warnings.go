package tables

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/input/inventory"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// From these shares and counts on, something in a column is suspicious.
const (
	manyMissing = 0.2 // of the rows
	// rowsPerWord is the average number of rows per word of a column that is a category.
	rowsPerWord = 2
)

// warner makes warnings of a table.
type warner struct {
	*RowEncoder
	part      *core.Part
	out       []core.Warning
	constant  []string // columns with one value
	dominated int      // inputs that warnDominant has named
}

func (w *warner) warn(field, format string, args ...any) { w.warnOf("", field, format, args...) }

func (w *warner) warnOf(kind finding.Kind, field, format string, args ...any) {
	w.out = append(w.out, core.Warning{Field: "data." + field, File: w.Rows.Source.Name, Message: fmt.Sprintf(format, args...), Kind: kind})
}

// warnAbout is warn for a message that may differ between the splits.
func (w *warner) warnAbout(topic core.Topic, field, format string, args ...any) {
	w.warn(field, format, args...)
	core.About(w.part, topic, w.out[len(w.out)-1])
}

// MaxWarnedColumns is the number of a wide table's columns that get warnings of their own.
const MaxWarnedColumns = 3

// warnings lists what is suspicious in the rows of a table.
func (c *RowEncoder) warnings(p *core.Part, columns []csvColumn) []core.Warning {
	w := &warner{RowEncoder: c, part: p}
	if c.Opts.Encoding == "" && c.Rows.Encoding() == textfile.Windows1252 {
		w.warn("encoding", "is not UTF-8 and was read as windows-1252; set another encoding if letters are wrong")
	}
	masks := slices.ContainsFunc(TargetNames(c.Opts), func(name string) bool { return c.Opts.output(name).Target != "" })
	for _, n := range c.Rows.Notes {
		if masks || finding.Kind(n.Kind()) != finding.Unlabeled { // otherwise the warning of dropped rows counts them
			w.out = append(w.out, core.NoteWarning(p, c.Rows, n))
		}
	}
	leaking := w.warnLeaks()
	var warned []string
	for i := range columns {
		col, before := &columns[i], len(w.out)
		w.warnColumn(col, leaking)
		if len(w.out) == before || !c.Opts.isOther(col.Name) || c.Rows.Columns[col.At].Bare != "" { // a unit is always worth its line
			continue
		}
		if warned = append(warned, col.Name); len(warned) > MaxWarnedColumns {
			w.out = w.out[:before]
		}
	}
	if len(warned) > MaxWarnedColumns {
		rest := warned[MaxWarnedColumns:]
		w.warn("other_columns", "%d more columns have warnings about their values: %s", len(rest), wording.ClipList(rest))
	}
	w.warnSplitTime()
	w.warnLists()
	w.warnCollisions()
	if w.warnConstant(); core.NotesOf(p).Trained {
		w.warnUnlisted()
	}
	return w.out
}

// warnColumn warns of the values of one column.
func (w *warner) warnColumn(col *csvColumn, leaking []string) {
	written := &w.Rows.Columns[col.At]
	if written.Assumed != "" && w.Rows.Reader.Format().Separator != ',' {
		w.warnAbout(core.Topic{Kind: "decimals of " + col.Name}, "decimal", `column %q: %q was read with decimals; use %s if the point separates thousands`,
			col.Name, written.Assumed, remedy.Set("data.decimal", ","))
	}
	w.warnDominant(col, core.NotesOf(w.part).Trained)
	if !core.NotesOf(w.part).Trained {
		return // the rest is about what a network learns
	}
	if col.otherZone != "" {
		w.warn("zones."+col.Name, "%s", col.otherZone)
	}
	if written.Bare != "" {
		w.warn("columns."+col.Name, "%s", withoutUnit(written))
	}
	if message := col.lookalike.Warning(); message != "" {
		w.warnOf(finding.Lookalike, "columns."+col.Name, "%s", message)
	}
	w.warnWords(col)
	w.warnValues(col)
	w.warnClassNumbers(col)
	if !IsTarget(w.Opts, col.Name) && col.Name != w.Opts.Weight && col.Present+col.Missing >= core.MinRows && !slices.Contains(leaking, col.Name) {
		w.warnInput(col)
	}
}

// warnConstant warns of columns with one value, in one line if there are many, as in tables
// of pixels.
func (w *warner) warnConstant() {
	if n := len(w.constant); n > 3 {
		if 2*n < w.others { // as usual among genes, and too many to name
			return
		}
		w.warnOf(finding.Constant, "columns", "%d columns have the same value in all training rows, which tells nothing: %s, …; set them to ignore", n, strings.Join(w.constant[:3], ", "))
		return
	}
	for _, name := range w.constant {
		if w.Opts.echo {
			w.warnOf(finding.Constant, "columns."+name, "has the same value in all training rows; if it changes in the held-out rows, only a refit (data.refit) learns its effect, "+
				"and the errors do not show it; otherwise use %s", remedy.Column(name, "ignore"))
			continue
		}
		w.warnOf(finding.Constant, "columns."+name, "has the same value in all training rows, which tells nothing; use %s", remedy.Column(name, "ignore"))
	}
}

// cellError matches the text that a spreadsheet shows for a formula that fails.
var cellError = unicode15.MustCompile(`^#[¡¿]?[\p{Lu}0-9/]+[!?]$`)

// warnWords warns of words of a column that can hardly be meant.
func (w *warner) warnWords(col *csvColumn) {
	kind := "a " + col.Type
	if col.Type == core.ColID {
		kind = "an id"
	}

	folded := map[string]string{}
	for _, word := range col.Categories {
		if word == cell.NullOfSQL || cell.MissingNumber(word) && !slices.Contains(cell.DefaultMissing(), word) { // the job has removed those on purpose
			w.warn("missing_words", "column %q: %q is %s of its own; add it to missing_words if it means that there is no value", col.Name, word, kind)
		}
		if cellError.MatchString(word) || strings.ContainsFunc(word, unicode.IsControl) {
			w.warn("columns."+col.Name, "%q is %s of its own; correct it in the file", wording.Clip(word), kind)
		}
		fold := strings.TrimRight(unicode15.ToLower(strings.Join(strings.Fields(word), " ")), ".")
		if other, again := folded[fold]; again && col.Type == core.ColCategory {
			w.warnOf(finding.Spellings, "columns."+col.Name, "%q and %q are two categories; write them alike if they are one", other, word)
		}
		folded[fold] = word
	}
}

// nines are numbers that stand for a missing value: -99, 999, -9999.
var nines = regexp.MustCompile(`^(-99+|999+)$`)

// warnValues warns of numbers that mean that there is none.
func (w *warner) warnValues(col *csvColumn) {
	if col.Type != core.ColNumber || col.Present < core.MinRows {
		return
	}
	code := ""
	switch low, high := fmt.Sprint(col.Min), fmt.Sprint(col.Max); {
	case nines.MatchString(low) && col.Min < 0 && col.MinCount > 1 && col.SecondMin >= 0 && !math.IsInf(col.SecondMin, 0):
		code = low
	case nines.MatchString(high) && col.Max > 0 && col.MaxCount > 1 && col.SecondMax < col.Max/5 && !math.IsInf(col.SecondMax, 0):
		code = high
	}
	if code != "" {
		w.warn("missing_words", "column %q: %s is far from all other numbers; if it means that there is no value, use %s, and set data.missing",
			col.Name, code, remedy.Set("data.missing_words", []string{"", code}))
	}
}

// warnClassNumbers warns of a target without a type that may number classes. A job with a
// pretrained model need not name its loss, so it would silently become a regression. A target that
// is not normalized belongs to a loss or a published head that says what it is.
func (w *warner) warnClassNumbers(col *csvColumn) {
	untyped := len(w.Opts.Tokenizers) > 0 && col.Name == w.Opts.Target && w.Opts.Columns[col.Name] == "" && w.Opts.NormaliseTarget != "none"
	if !untyped || col.Type != core.ColNumber || col.Fraction || col.Min < -1 || col.Min > 1 || col.Max <= col.Min {
		return
	}
	advice := fmt.Sprintf("use %s if they are classes, else %s", remedy.Column(col.Name, "category"), remedy.Column(col.Name, "number"))
	if len(w.Opts.Targets) > 1 && len(w.Opts.Outputs) == 0 {
		advice = fmt.Sprintf("use %s if the targets are labels, else %s", remedy.Set("loss", "binary_cross_entropy"), remedy.Column(col.Name, "number"))
	}
	w.warn("columns."+col.Name, "has integers from %v to %v, and is trained as a regression; %s", col.Min, col.Max, advice)
}

// warnUnlisted warns of the columns that a job without a target does not mention. A label or a score
// among them would say that some rows do not match.
func (w *warner) warnUnlisted() {
	for _, name := range w.Rows.Names {
		if w.Opts.Target == "" && ColumnType(w.Opts, name) == core.ColIgnore && w.Opts.Columns[name] != core.ColIgnore && name != "" && !idName.MatchString(name) {
			w.warn("columns."+name, "column %q is not read, and every row counts as a match; remove the rows that do not match and use %s, or name it in target",
				name, remedy.Column(name, "ignore"))
		}
	}
}

// idName is the name of a column that tells records apart.
var idName = regexp.MustCompile(`(?i)^(.*[_ -])?(id|uuid|guid)$|[a-z]I[dD]$`)

// warnInput warns of an input that cannot help.
func (w *warner) warnInput(col *csvColumn) {
	rows := col.Present + col.Missing
	field := "columns." + col.Name
	words := 0
	for _, n := range col.Counts {
		if n > 0 {
			words++
		}
	}
	number := col.Type == core.ColNumber
	switch {
	case w.Opts.echo && col.Name == w.Opts.Target:
	case namesSplits(col):
		w.warn(field, "names the split of each row, but it is an input, and the rows of all splits are trained on; "+
			"to hold rows out, move them to a file of their own and use %s; otherwise use %s",
			remedy.Set("data.test", remedy.Verbatim("FILE")), remedy.Column(col.Name, "ignore"))
	case col.Present == 0 && (number || col.Type == core.ColDate):
		w.warnOf(finding.Empty, field, "has no %s in any training row, so the model learns nothing from it; write its values like %s, or use %s",
			col.Type, cell.Example(col.Type), remedy.Column(col.Name, "ignore"))
		return
	case !col.Indicator && !col.Other && (number && col.Min == col.Max || col.Type == core.ColCategory && words == 1):
		w.constant = append(w.constant, col.Name)
	case len(w.targets) == 0:
	case number && !col.Uneven && col.Present >= core.MinRows:
		w.warnOf(finding.Useless, field, "counts the rows, which tells nothing about new ones; use %s", remedy.Column(col.Name, "ignore"))
	case number && !col.Fraction && idName.MatchString(col.Name):
		w.warnOf(finding.Useless, field, "looks like an id, of which the size means nothing; use %s", remedy.Column(col.Name, "ignore"))
	case col.Type == core.ColCategory && words > core.MinRows && col.Present < int64(rowsPerWord*words):
		w.warnOf(finding.Useless, field, "has %d categories in %d rows, too many to learn from; use %s", words, col.Present, remedy.Column(col.Name, "ignore"))
	}
	if float64(col.Missing) > manyMissing*float64(rows) && !col.Indicator && (isDense(col.Type) || !col.Optional) {
		w.warnOf(finding.Useless, field, "has no value in %d of %d rows; use %s if it tells little", col.Missing, rows, remedy.Column(col.Name, "ignore"))
	}
}

var (
	// splitFlagName is the name of a column that marks the training rows or the test rows. It does not match is_valid,
	// which usually means something else.
	splitFlagName = regexp.MustCompile(`(?i)^(is[_ .-]?(train|training|test)|train)$`)
	splitName     = regexp.MustCompile(`(?i)^((data|dataset|train[_ .-]?test)[_ .-]?)?split$`)
)

// namesSplits reports whether a column seems to give the split of each row, by its name or by its categories.
func namesSplits(col *csvColumn) bool {
	values := len(col.Categories)
	if col.Type == core.ColNumber && !col.Fraction && col.Min >= 0 && col.Max <= 3 {
		values = int(col.Max-col.Min) + 1
	} else if col.Type != core.ColCategory {
		return false
	}
	if values == 2 && splitFlagName.MatchString(col.Name) || values >= 2 && values <= 4 && splitName.MatchString(col.Name) {
		return true
	}

	// Beside "bus" or "sales", the words "train" and "test" mean other things. COCO has the split "restval".
	counts := map[string]int{}
	for _, category := range col.Categories {
		counts[inventory.SplitOf(strings.TrimPrefix(category, "rest"))]++
	}
	return counts[inventory.Train] > 0 && counts[inventory.Validation]+counts[inventory.Test] > 0 && counts[""] == 0
}

// warnRow adds a warning about a column of the current row. Training records get none: the fit
// is made of them.
func (c *RowEncoder) warnRow(col *csvColumn, format string, args ...any) {
	if c.training {
		return
	}
	w := core.Warning{Field: "data.columns." + col.Name, File: c.Rows.Source.Name, Line: c.Rows.Line}
	w.Message = fmt.Sprintf("column %q: ", col.Name) + fmt.Sprintf(format, args...)
	c.RowWarnings = append(c.RowWarnings, w)
}

// warnOfEmptyRow warns of a new record that lacks all of several inputs, such as a row of units or a remark.
func (c *RowEncoder) warnOfEmptyRow() {
	for i := range c.Inputs {
		if !isMissing(c.Rows, c.Inputs[i].At, c.Inputs[i].Type) {
			return
		}
	}
	if len(c.Inputs) > 2 {
		c.RowWarnings = append(c.RowWarnings, core.Warning{Field: "data.columns", File: c.Rows.Source.Name, Line: c.Rows.Line,
			Message: "all inputs are missing, so the prediction says nothing about this record"})
	}
}

// checkNumber warns of a number that is far outside the training range, or whose notation was
// assumed. Models that do not store the range have 0 for both of its ends.
func (c *RowEncoder) checkNumber(col *csvColumn, v float64) {
	if assumed := c.Rows.Columns[col.At].Assumed; assumed != "" && c.Rows.Source.Field == datafile.NewRecords && assumed == c.Rows.Field(col.At) {
		c.warnRow(col, "%q was read with decimals; set data.decimal if its sign separates thousands", assumed)
	}
	if written := &c.Rows.Columns[col.At]; written.Bare != "" && written.Bare == c.Rows.Field(col.At) {
		c.warnRow(col, "%s", withoutUnit(written))
	}
	if text, ok := c.given[col.Name].(string); ok {
		c.warnAmbiguous(col, text, v)
	}
	c.checkRange(col, v)
}

// farRanges is the distance from the training range, in its lengths, at which one number of a wide row gets a warning.
const farRanges = 10

// checkRange warns of a number, or an element of a vector, that is far from those of the training set.
func (c *RowEncoder) checkRange(col *csvColumn, v float64) {
	if c.Opts.isScored() || col.Low == 0 && col.High == 0 || !col.isOutside(v) {
		return
	}

	others := ""
	if c.Opts.isOther(col.Name) { // among thousands of genes, every row has some that are a little outside
		usual, far := c.others/10, float64(farRanges*(col.High-col.Low))
		isFar := far > 0 && (v < col.Low-far || v > col.High+far) && len(c.RowWarnings)-c.gapWarnings < MaxWarnedColumns
		if c.outside++; c.outside != usual+1 && !isFar {
			return
		}
		if usual > 0 && c.outside > usual {
			others = fmt.Sprintf(", like the numbers of at least %d other columns", usual)
		}
	}
	c.warnRow(col, "%s is outside the training range, %s to %s%s; check its unit and number format", plainNumber(v), plainNumber(col.Low), plainNumber(col.High), others)
}

// withoutUnit is the warning of a bare number in a column of quantities.
func withoutUnit(c *tablefile.Column) string {
	return fmt.Sprintf("%s has no unit, and is read in %s; write it like the training set if that is wrong", c.Bare, cell.UnitName(c.Unit))
}

// plainNumber formats a number without an exponent, unless it is extreme.
func plainNumber(v float64) string { return fmt.Sprintf("%.12g", v) }

// RangeMargin is how far a number may lie outside the training range without a warning, as a
// fraction of that range: new data exceed the extremes of any sample a little.
const RangeMargin = 0.25

func (col *csvColumn) isOutside(v float64) bool {
	margin := float64(RangeMargin * (col.High - col.Low))
	return v < col.Low-margin || v > col.High+margin
}

// WarnOfDurations adds a warning to the current row, once for each column of durations that are not converted to seconds.
func (c *RowEncoder) WarnOfDurations() {
	if c.Opts.rules().DurationsInSeconds() {
		return
	}
	for _, name := range c.Rows.Durations() {
		if slices.Contains(c.durations, name) {
			continue
		}
		c.durations = append(c.durations, name)
		columns := slices.Concat(c.Inputs, c.targets)
		if i := slices.IndexFunc(columns, func(col csvColumn) bool { return col.Name == name }); i >= 0 {
			c.warnRow(&columns[i], "its durations are read in the unit of the file, such as nanoseconds or days, as release 0.3 did; "+
				"that must be the unit of the training data. A model that is trained anew converts them to seconds")
		}
	}
}
