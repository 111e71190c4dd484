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
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// These are the thresholds at which a column gets a warning.
const (
	manyMissing = 0.2 // fraction of the rows in which the value is missing
	// rowsPerWord is the minimum average number of rows per distinct value that a category column needs to be
	// learnable.
	rowsPerWord = 2
)

// warner collects the warnings about one split of a table, based on the statistics that a RowEncoder has gathered.
type warner struct {
	*RowEncoder
	part      *core.Part
	out       []core.Warning
	constant  []string // columns that have the same value in every row
	dominated int      // number of inputs that warnDominant has warned about
}

func (w *warner) warn(field, format string, args ...any) { w.warnOf("", field, format, args...) }

func (w *warner) warnOf(kind finding.Kind, field, format string, args ...any) {
	w.out = append(w.out, core.Warning{Field: "data." + field, File: w.Rows.Source.Name, Message: fmt.Sprintf(format, args...), Kind: kind})
}

// warnAbout adds a warning whose exact text may differ between splits. The topic identifies warnings from different
// splits that are about the same problem.
func (w *warner) warnAbout(topic core.Topic, field, format string, args ...any) {
	w.warn(field, format, args...)
	core.About(w.part, topic, w.out[len(w.out)-1])
}

// MaxWarnedColumns limits how many of the columns covered by data.other_columns get individual warnings, so that a wide
// table does not flood the output.
const MaxWarnedColumns = 3

// warnings returns all warnings about the split that c has encoded.
func (c *RowEncoder) warnings(p *core.Part, columns []csvColumn) []core.Warning {
	w := &warner{RowEncoder: c, part: p}
	if c.Opts.Encoding == "" && c.Rows.Encoding() == textfile.Windows1252 {
		w.warn("encoding", "the file is not UTF-8, so it was read as windows-1252; set data.encoding if characters look wrong")
	}
	masks := slices.ContainsFunc(TargetNames(c.Opts), func(name string) bool { return c.Opts.output(name).Target != "" })
	for _, n := range c.Rows.Notes {
		// Omit the note about unlabeled rows, because the warning about dropped rows already counts them. With masked
		// targets those rows are not dropped, so the note stays.
		if masks || finding.Kind(n.Kind()) != finding.Unlabeled {
			w.out = append(w.out, core.NoteWarning(p, c.Rows, n))
		}
	}
	leaking := w.warnLeaks()
	var warned []string
	for i := range columns {
		col, before := &columns[i], len(w.out)
		w.warnColumn(col, leaking)
		// A warning about a missing unit is always shown, so it does not count toward the limit.
		if len(w.out) == before || !c.Opts.isOther(col.Name) || c.Rows.Columns[col.At].Bare != "" {
			continue
		}
		warned = append(warned, col.Name)
		if len(warned) > MaxWarnedColumns {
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
	w.warnConstant()
	if core.NotesOf(p).Trained {
		w.warnUnlisted()
	}
	return w.out
}

// warnColumn adds the warnings about one column's values. The second argument lists the columns that already have a
// warning about target leakage.
func (w *warner) warnColumn(col *csvColumn, leaking []string) {
	written := &w.Rows.Columns[col.At]
	if written.Assumed != "" && w.Rows.Reader.Format().Separator != ',' {
		w.warnAbout(core.Topic{Kind: "decimals of " + col.Name}, "decimal", `column %q: the point in %q was read as a decimal point; use %s if the point separates thousands`,
			col.Name, written.Assumed, remedy.Set("data.decimal", ","))
	}
	w.warnDominant(col, core.NotesOf(w.part).Trained)
	if !core.NotesOf(w.part).Trained {
		return // The remaining warnings concern what the model learns, so they apply only to training data.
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

// warnConstant warns about columns that have the same value in every training row. If there are many, as in tables of
// pixels, it combines them into a single warning.
func (w *warner) warnConstant() {
	if n := len(w.constant); n > 3 {
		// Stay silent if only a minority of a wide table's columns are constant. That is normal in gene expression
		// data, and there would be too many to list.
		if 2*n < w.others {
			return
		}
		w.warnOf(finding.Constant, "columns", "%d columns have the same value in all training rows, so they carry no information: %s, …; set them to ignore", n, strings.Join(w.constant[:3], ", "))
		return
	}
	for _, name := range w.constant {
		if w.Opts.isSeries {
			w.warnOf(finding.Constant, "columns."+name, "the column has the same value in all training rows; if it changes in the held-out rows, only a refit (data.refit) learns its effect, "+
				"and the reported metrics do not reflect that; otherwise use %s", remedy.Column(name, "ignore"))
			continue
		}
		w.warnOf(finding.Constant, "columns."+name, "the column has the same value in all training rows, so it carries no information; use %s", remedy.Column(name, "ignore"))
	}
}

// cellError matches the error text that a spreadsheet shows for a failed formula, such as #DIV/0!.
var cellError = unicode15.CompileOnce(`^#[¡¿]?[\p{Lu}0-9/]+[!?]$`)

// warnWords warns about categories that are probably unintended: markers for missing values, spreadsheet errors, values
// with control characters, and different spellings of one category.
func (w *warner) warnWords(col *csvColumn) {
	kind := "a " + col.Type
	if col.Type == core.ColID {
		kind = "an id"
	}

	folded := map[string]string{}
	for _, word := range col.Categories {
		// Do not warn about the default markers. If one of them is a category, the job deliberately removed it from
		// missing_words.
		if word == cell.NullOfSQL || cell.MissingNumber(word) && !slices.Contains(cell.DefaultMissing(), word) {
			w.warn("missing_words", "column %q: %q is read as %s; add it to data.missing_words if it marks a missing value", col.Name, word, kind)
		}
		if cellError().MatchString(word) || strings.ContainsFunc(word, unicode.IsControl) {
			w.warn("columns."+col.Name, "%q is read as %s, but it looks like a spreadsheet error or contains control characters; correct it in the file", wording.Clip(word), kind)
		}
		fold := strings.TrimRight(unicode15.ToLower(strings.Join(strings.Fields(word), " ")), ".")
		if other, again := folded[fold]; again && col.Type == core.ColCategory {
			w.warnOf(finding.Spellings, "columns."+col.Name, "%q and %q are read as two categories; spell them the same way if they are one", other, word)
		}
		folded[fold] = word
	}
}

// nines matches sentinel numbers that often stand for a missing value, such as -99, 999 and -9999.
var nines = regexp.MustCompile(`^(-99+|999+)$`)

// warnValues warns if a numeric column contains an extreme value such as -999 that probably stands for a missing value.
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
		w.warn("missing_words", "column %q: %s is far from all other numbers; if it marks a missing value, use %s, and set data.missing",
			col.Name, code, remedy.Set("data.missing_words", []string{"", code}))
	}
}

// warnClassNumbers warns if a target has no declared type and its values look like class numbers. A job with a
// pretrained model does not have to specify a loss, so it would silently train a regression. An unnormalized target
// gets no warning, because its loss or the model's published head already determines the task.
func (w *warner) warnClassNumbers(col *csvColumn) {
	untyped := len(w.Opts.Tokenizers) > 0 && col.Name == w.Opts.Target && w.Opts.Columns[col.Name] == "" && w.Opts.NormaliseTarget != "none"
	if !untyped || col.Type != core.ColNumber || col.Fraction || col.Min < -1 || col.Min > 1 || col.Max <= col.Min {
		return
	}
	advice := fmt.Sprintf("use %s if they are classes, else %s", remedy.Column(col.Name, "category"), remedy.Column(col.Name, "number"))
	if len(w.Opts.Targets) > 1 && len(w.Opts.Outputs) == 0 {
		advice = fmt.Sprintf("use %s if the targets are labels, else %s", remedy.Set("loss", "binary_cross_entropy"), remedy.Column(col.Name, "number"))
	}
	w.warn("columns."+col.Name, "the target has integers from %v to %v, and is trained as a regression; %s", col.Min, col.Max, advice)
}

// warnUnlisted warns about columns that a job without a target does not mention. Such a job treats every row as a
// matching pair, but an unmentioned label or score column may indicate that some rows do not match.
func (w *warner) warnUnlisted() {
	for _, name := range w.Rows.Names {
		if w.Opts.Target == "" && ColumnType(w.Opts, name) == core.ColIgnore && w.Opts.Columns[name] != core.ColIgnore && name != "" && !idName.MatchString(name) {
			w.warn("columns."+name, "column %q is not used, and every row is trained on as a matching pair. If the column tells which rows "+
				"match, use %s. Alternatively, remove the rows that do not match and use %s",
				name, remedy.Set("data.target", name), remedy.Column(name, "ignore"))
		}
	}
}

// minIDRange is the least range of integers that may be ids. A column with a smaller range is more likely a scale, such
// as a party identification "PID" from 0 to 6.
const minIDRange = 20

// idName matches the names of identifier columns, such as "id", "user_id" and "orderID".
var idName = regexp.MustCompile(`(?i:^(.*[_ -])?(id|uuid|guid)$)|[a-z]I[dD]$`)

// warnInput warns if an input column is unlikely to help the model, for example because it is constant, mostly missing,
// or an identifier.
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
	case w.Opts.isSeries && col.Name == w.Opts.Target:
	case isSplitColumn(col):
		w.warn(field, "the column seems to mark rows as training or test data, but the job uses it as an input and trains on all rows. To "+
			"hold out the rows that it marks for testing, use %s. To ignore the column, use %s",
			remedy.Set("data.test", map[string]string{"column": col.Name}), remedy.Column(col.Name, "ignore"))
	case col.Present == 0 && (number || col.Type == core.ColDate):
		w.warnOf(finding.Empty, field, "the column has no %s in any training row, so the model learns nothing from it; write its values like %s, or use %s",
			col.Type, cell.Example(col.Type), remedy.Column(col.Name, "ignore"))
		return
	case !col.Indicator && !col.Other && (number && col.Min == col.Max || col.Type == core.ColCategory && words == 1):
		w.constant = append(w.constant, col.Name)
	case len(w.targets) == 0:
	case number && !col.Uneven && col.Present >= core.MinRows:
		w.warnOf(finding.Useless, field, "the column only numbers the rows, so it does not help to predict new ones; use %s", remedy.Column(col.Name, "ignore"))
	case number && !col.Fraction && col.Max-col.Min >= minIDRange && idName.MatchString(col.Name):
		w.warnOf(finding.Useless, field, "the column looks like an ID, whose numeric value has no meaning; use %s", remedy.Column(col.Name, "ignore"))
	case col.Type == core.ColCategory && words > core.MinRows && col.Present < int64(rowsPerWord*words):
		w.warnOf(finding.Useless, field, "the column has %d categories in %d rows, too many to learn from; use %s", words, col.Present, remedy.Column(col.Name, "ignore"))
	}
	if float64(col.Missing) > manyMissing*float64(rows) && !col.Indicator && (isDense(col.Type) || !col.Optional) {
		w.warnOf(finding.Useless, field, "the column has no value in %d of %d rows; use %s if it is not useful", col.Missing, rows, remedy.Column(col.Name, "ignore"))
	}
}

// isSplitColumn reports whether a job could be split by the column, which has one value for its training rows and others
// for held-out rows. A new job obeys such a column by itself, unless it may mean something else, or the job chooses
// other test rows.
func isSplitColumn(col *csvColumn) bool {
	values := col.Categories
	if col.Type == core.ColNumber && !col.Fraction && col.Min == 0 && col.Max == 1 {
		values = []string{"0", "1"}
	}

	var sizes partition.Sizes
	for _, value := range values {
		role, ok := roleOf(col.Name, value)
		if !ok {
			return false
		}
		sizes[role]++
	}
	return sizes[partition.InTraining] == 1 && sizes[partition.InTest] > 0
}
