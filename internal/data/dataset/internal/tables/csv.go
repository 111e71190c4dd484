package tables

import (
	"cmp"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// CSV holds the options for reading a table, in which each row is a record and each column is a feature. Despite its
// name, it applies to every supported table format, including JSON, Parquet and Excel.
type CSV struct {
	// Target is the column to predict. A column of type category makes the task a classification, and a numeric column
	// makes it a regression. Target is empty for contrastive training and autoencoders.
	Target string
	// Targets lists the columns to predict if there is more than one. Target must then be the first of them. Unless
	// Outputs is set, they must all be numeric, and are predicted as a single vector.
	Targets []string
	// Outputs describes the outputs of a model that has a separate loss for each. If it is not empty, each target
	// column becomes a named target, and its missing values are masked out of the loss.
	Outputs []Output
	// Inputs maps the name of each model input to the columns that it consists of. An input is one text column, one
	// image column, any number of id columns, or any mix of the remaining types. Texts are not padded, and unlisted
	// columns are ignored. If Inputs is empty, all columns form a single input.
	Inputs map[string][]string
	// OtherColumns, if not empty, is the name of the input that also receives every column that Inputs does not list.
	// Those columns have the type OtherType, which defaults to number. A column to which Columns gives a different type
	// is left out.
	OtherColumns, OtherType string
	// Compact stores a named input that consists only of categories as category indexes instead of one-hot vectors.
	Compact bool
	// Columns maps column names to types: number (the default), category, date, list, vector, id, text, image or
	// ignore.
	//
	// If Inputs is empty, the columns form a single input in one of three ways. Numbers, categories, dates, lists and
	// vectors are concatenated into a feature vector. Ids become one token each. If there are texts, each text becomes
	// Text.Length tokens and every other column becomes one token.
	Columns map[string]string
	// Header indicates that the first line holds the column names. If it is false, Names supplies the names. If Names
	// is empty too, the columns are called c1, c2, …
	Header bool
	Names  []string
	// Separator is the character between fields. Quotes allows fields to be enclosed in double quotes.
	Separator rune
	Quotes    bool
	// Sheet is the sheet to read from an Excel workbook. If it is empty, the first sheet that has the required columns
	// is read.
	Sheet string
	// HFFeatures applies the feature metadata that Hugging Face datasets store in Parquet files. A ClassLabel is then
	// read as its class name, and an Image is read as a single column.
	HFFeatures bool
	// TextFiles reads each file in a folder of plain texts as one row, with the columns "text" and "label".
	TextFiles bool
	// SkipUnlabeled treats the class -1 as a missing target, and drops the rows that have no target.
	SkipUnlabeled bool
	// Encoding is the character encoding of the file. If it is empty, the encoding is detected.
	Encoding string
	// Decimal is the decimal separator, "." or ",", for ambiguous numbers such as 3.527, where the point could also
	// separate thousands. If Decimal is empty and nothing else in the table resolves the ambiguity, such a number is an
	// error.
	Decimal string
	// Missing selects how to handle a field that equals one of MissingWords. "error" fails, and "drop" skips the
	// record. "mean" and "median" impute that statistic of the training set, and "zero" imputes 0. These three imputing
	// modes encode a missing non-numeric value as zeros, and skip rows that have no target.
	Missing      string
	MissingWords []string
	// MissingIndicator adds a feature that flags missing values to each column that has any in the training set.
	MissingIndicator bool
	// Coerce lists numeric or date columns in which a field that cannot be parsed counts as missing.
	Coerce []string
	// MaxCategories limits the number of features of a category or list column. Rare values beyond the limit share the
	// last feature. 0 disables this pooling.
	MaxCategories int
	// Dates is the order of day and month in ambiguous dates: "dmy", "mdy" or "".
	Dates string
	// Zones records how the training set wrote the timestamps of the listed date columns: "none" for local times
	// without a time zone, or "utc" for times with a zone.
	Zones map[string]string
	// Image configures how the files in image columns are decoded and resized. If it is nil, images are 64 x 64 with
	// pixel values from 0 to 1.
	Image *images.Images
	// Unknown selects how to handle a category that is not in the training set: "error" fails, and "zero" encodes it as
	// all zeros.
	Unknown string
	// Normalise selects how numeric inputs are scaled, and NormaliseTarget how a numeric target is scaled. "standard"
	// scales to mean 0 and standard deviation 1, "minmax" scales to the range 0 to 1, and "none" leaves the numbers
	// unchanged.
	//
	// Inputs have three more choices. "robust" scales by the median and the interquartile range, and clips smoothly.
	// "quantile" maps each number to its rank. "quantile_tails" is like "quantile", but keeps outliers apart.
	Normalise, NormaliseTarget string
	// Positive is the positive class of a binary target. If it is empty, the class that comes last in alphabetical
	// order is positive.
	Positive string
	// Weight is the column that holds each record's weight in the loss. If it is empty, all records have the same
	// weight.
	Weight string
	// Text configures how text columns are tokenized.
	Text core.Tokens
	// Tokenizers holds the tokenizers of pretrained models. An input that has one is tokenized by it, and ignores Text.
	Tokenizers []core.Tokenizer
	// Prompts, if not nil, overrides the prefixes that the pretrained Tokenizers put before each text. In a table
	// without a target, the key "query" applies to the anchor input and "document" to the other inputs. The key
	// "default" applies in all remaining cases.
	Prompts map[string]string
	// Roles holds the names of the anchor input and the positive input for contrastive training. They default to
	// "anchor" and "positive". All other inputs are hard negatives. If such an input holds lists of texts, only the
	// first MaxNegatives of each list are used; 0 means 7.
	Roles        [2]string
	MaxNegatives int
	// Negatives lists the columns of negative examples for a reranker, whose input is a pair of texts. Each row then
	// expands into several pairs that share the first text. Target is 1 for the texts from the pair's second column,
	// and 0 for the texts from these columns.
	Negatives []string
	// Totals selects how to handle rows that are sums of other rows: "keep" or "drop". If it is empty, such rows are
	// dropped unless they look like ordinary records.
	Totals string
	// AppendedAt lists the sizes that the training table had, in rows, each time before more rows were appended to it.
	// The parts between these positions are split separately, so that appending rows moves no older row to another split.
	AppendedAt []int
	// RowID is the column that identifies a row. If it is set, a split by content hashes it as well as the inputs.
	RowID string
	// RoundedCopies makes rows count as copies even if their numbers differ by rounding noise.
	RoundedCopies Rounding
	// Checksums makes a split by content record shard.Unseen.Checksums.
	Checksums bool
	// Rules is the version of the parsing rules, which lets a model keep reading tables the way it did when it was
	// trained. 0 selects the default version.
	Rules int

	isSeries     bool // The table is a time series, so the target is also an input.
	timed        bool // The rows of the time series have timestamps, so an empty row is not a gap.
	unlabelled   bool // The rows are read for prediction, and need no targets.
	sniff        bool // The header and the separator must be detected from the file.
	usualMissing bool // Numeric columns accept common markers such as "N/A" in addition to MissingWords.

	inputOf map[string]string // maps each column to the named input that lists it; nil until WithDefaults is called
	others  []string          // if not nil, the sorted names of the only columns that the input OtherColumns receives
	fitted  *shard.Manifest   // the training set's manifest; nil while the encoders are still being fitted
}

// Reader implements dataset.Options. It is called by package dataset, and is not meant for other programs.
func (o *CSV) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// Decode converts the values of the job's data fields into options, and reports each invalid value.
func Decode(a nn.Args, bad core.Reporter) *CSV {
	o := &CSV{
		Target:           a.Text("target"),
		Inputs:           a.TextsMap("inputs"),
		OtherColumns:     a.Text("other_columns"),
		OtherType:        a.Text("other_type"),
		Compact:          a.Bool("compact"),
		Zones:            a.Map("zones"),
		Columns:          a.Map("columns"),
		Header:           a.Bool("header"),
		Names:            a.Texts("names"),
		Quotes:           a.Bool("quotes"),
		Encoding:         a.Text("encoding"),
		Sheet:            a.Text("sheet"),
		HFFeatures:       a.Bool("hf_features"),
		TextFiles:        a.Bool("text_files"),
		SkipUnlabeled:    a.Bool("skip_unlabeled"),
		Decimal:          a.Text("decimal"),
		Missing:          a.Text("missing"),
		MissingWords:     a.Texts("missing_words"),
		Unknown:          a.Text("unknown"),
		Normalise:        a.Text("normalise"),
		NormaliseTarget:  a.Text("normalise_target"),
		Positive:         a.Text("positive"),
		Weight:           a.Text("weight"),
		MissingIndicator: a.Bool("missing_indicator"),
		Coerce:           a.Texts("coerce"),
		MaxCategories:    a.Int("max_categories"),
		Dates:            a.Text("dates"),
		Image:            decodeImageField(a, bad),
		Text:             core.DecodeTokens(a),
		Tokenizers:       core.DecodeTokenizers(a),
		Prompts:          decodePrompts(a),
		MaxNegatives:     a.Int("max_negatives"),
		Negatives:        a.Texts("negatives"),
		Totals:           a.Text("totals"),
		AppendedAt:       a.Ints("appended_at"),
		RowID:            a.Text("row_id"),
		RoundedCopies:    Rounding(a.Text("rounded_copies")),
		Checksums:        a.Bool("checksums"),
		Rules:            a.Int("rules"),
	}
	if targets := a.Texts("target"); len(targets) > 0 {
		o.Target = targets[0]
		if len(targets) > 1 {
			o.Targets = targets
		}
	} else if targets != nil {
		bad("target", "the target is empty; set it to the column to predict")
	}
	if o.SkipUnlabeled && a.Has("missing_words") && len(o.MissingWords) == 0 {
		bad("skip_unlabeled", "skip_unlabeled requires a marker for missing values, but data.missing_words is empty; add one, such as NA")
	}
	o.Separator = decodeSeparator(a.Text("separator"), bad)
	core.CheckEncoding(o.Encoding, bad)
	if o.Header && len(o.Names) > 0 {
		bad("names", "names only applies to a file without a header row; remove it, or use %s if the file has no header", remedy.Set("data.header", false))
	}
	if _, listed := o.Inputs[o.OtherColumns]; o.OtherColumns != "" && !listed {
		inputs := map[string][]string{o.OtherColumns: nil}
		maps.Copy(inputs, o.Inputs)
		o.Inputs = inputs
	}
	o.indexInputs()
	defer func() { o.inputOf = nil }() // Drop the column index, which goes stale if a caller changes Inputs.
	o.checkTargets(bad)
	o.checkSplit(a, bad)
	if o.Weight != "" && (IsTarget(o, o.Weight) || ColumnType(o, o.Weight) != core.ColNumber) {
		bad("weight", "the weight column %q must be numeric, and must not be the target", o.Weight)
	}
	o.checkCoerced(bad)
	o.checkZones(bad)
	o.checkInputs(bad)
	o.checkTokenizers(bad)
	o.checkRetrieval(bad)
	return o
}

func decodeSeparator(sep string, bad core.Reporter) rune {
	r, n := utf8.DecodeRuneInString(sep)
	if n == 0 || n != len(sep) || r == utf8.RuneError || r == '"' || r == '\n' || r == '\r' {
		bad("separator", `%q is not a valid separator; use a single character other than a quote or line break, such as "," or ";" or "\t"`, sep)
	}
	return r
}

// WithDefaults returns a copy of o in which unset options have the same defaults as in a job file.
func WithDefaults(o *CSV) *CSV {
	c := *o
	for _, f := range []struct {
		s *string
		v string
	}{{&c.Missing, "error"}, {&c.Unknown, "error"}, {&c.Normalise, "standard"}, {&c.NormaliseTarget, "standard"}} {
		if *f.s == "" {
			*f.s = f.v
		}
	}
	if c.Separator == 0 {
		c.Separator = ','
	}
	if c.MissingWords == nil {
		c.MissingWords = cell.DefaultMissing()
	}
	c.usualMissing = slices.Equal(c.MissingWords, cell.DefaultMissing())
	c.Text = core.TokensWithDefaults(c.Text, "word", 64)
	c.indexInputs()
	return &c
}

// ReadOptions converts o into the options with which package tablefile parses the files.
func ReadOptions(o *CSV) *tablefile.Options {
	r := &tablefile.Options{Header: o.Header, Quotes: o.Quotes, Names: o.Names, Separator: o.Separator, Encoding: o.Encoding, Decimal: o.Decimal, Sheet: o.Sheet, TextFiles: o.TextFiles,
		Ignored: func(name string) bool { return ColumnType(o, name) == core.ColIgnore },
		Listed:  func(name string) bool { return o.Columns[name] != "" },
		Missing: o.Missing, MissingWords: o.MissingWords, Numeric: o.isNumeric, Targets: TargetNames(o), ClassTarget: ClassTarget(o),
		UsualMissing: o.usualMissing, Unlabeled: o.unlabelled, Series: o.isSeries, Timed: o.timed, Sniff: o.sniff, HFFeatures: o.HFFeatures, Rules: o.rules(), Totals: o.Totals, HasSettings: true, Unnest: o.unnest()}
	if o.SkipUnlabeled && !o.unlabelled {
		r.Labels = slices.DeleteFunc(slices.Clone(r.Targets), func(name string) bool {
			return ColumnType(o, name) != core.ColCategory && (!o.sniff || o.Columns[name] != "")
		})
	}
	if len(o.Coerce) > 0 || o.Missing != "error" {
		r.Invalid = func(name, field string) bool { return IsInvalid(o, name, field) }
	}
	if m := o.fitted; m != nil {
		r.Trained, r.TrainedSeparator = slices.Concat(m.Fit.Columns, fittedTargets(o, m)), m.Fit.Separator
		r.Optional = newOptionalKeys(o, m).accept
	}
	return r
}

// ForSeries returns a copy of o, with defaults applied, for reading the rows of a time series. In a time series the
// targets are also inputs.
func ForSeries(o *CSV, timed, unlabelled bool) *CSV {
	t := WithDefaults(o)
	t.isSeries, t.timed, t.unlabelled = true, timed, unlabelled
	return t
}

func (o *CSV) rules() rules.Version { return cmp.Or(rules.Version(o.Rules), rules.Default) }

// WithFit returns a copy of o for reading records with the encoders that were fitted in the training manifest m.
func WithFit(o CSV, m *shard.Manifest) CSV {
	o.fitted = m
	return o
}

// Sniffing returns a copy of o that detects the header and the separator from the file.
func Sniffing(o CSV) CSV {
	o.sniff = true
	return o
}
