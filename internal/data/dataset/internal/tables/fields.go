package tables

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These are the two names by which a job file can select this data format.
const (
	Name      = "csv"
	TableName = "table"
)

// Format returns the catalog entry of the data format "csv", which describes its job fields and how to decode them.
func Format() core.Format {
	fields := append(core.FilesFields("path", "stratify", "group", "time", "folds", "fold"), Fields(core.ColNumber, core.ColCategory, core.ColDate, core.ColList, core.ColVector, core.ColID, core.ColText, core.ColImage, core.ColIgnore)...)
	extendTableFields(fields)
	fields = withSplitFields(fields)
	target := slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == "target" })
	fields[target].Type, fields[target].Required = nn.TypeTexts, false
	fields[target].Summary += ". Several columns are either the separate targets of `outputs`, or one numeric vector for a single `loss`. A target is required, except for autoencoders, the `contrastive` loss and rerankers that learn from negative examples"
	fields = append(fields,
		nn.Field{Name: "inputs", Type: nn.TypeTextsMap,
			Summary: "groups columns into named inputs, which layers select with `from`. An input can be one text column, a pair of text columns for a pretrained model, one image column, several ID columns, or several columns of the remaining types. Columns that belong to no input are ignored"},
		nn.Field{Name: "other_columns", Type: nn.TypeText,
			Summary: "the name of an input that receives all columns not listed in `inputs`, so that you need not list every column of a wide table. A column is left out if `columns` gives it a type other than `other_type`"},
		nn.Field{Name: "other_type", Type: nn.TypeText, Values: []string{core.ColNumber, core.ColCategory}, Default: core.ColNumber,
			Summary: "the type of the columns that `other_columns` collects"},
		nn.Field{Name: "compact", Type: nn.TypeBoolean, Default: false,
			Summary: "saves space by storing a named input of categories as two-byte indexes instead of one-hot vectors. This changes the order of the training records, and therefore the trained model"},
		nn.Field{Name: "zones", Type: nn.TypeMap, Values: []string{NoZone, UTC},
			Summary: "how to treat time zones in each date column. `none` keeps the local clock time and ignores any zone. `utc` converts times to UTC, and warns about times without a zone. Columns that you do not list are converted to UTC without a warning"},
		nn.Field{Name: "weight", Type: nn.TypeText, Summary: "a column with the weight of each record in the loss"},
		nn.Field{Name: "missing_indicator", Type: nn.TypeBoolean, Default: false,
			Summary: "adds a missing-value indicator to each column that has missing values in the training set. In a category column, a missing value becomes a category of its own. In an autoencoder without a target, every column gets an indicator"},
		nn.Field{Name: "coerce", Type: nn.TypeTexts, Summary: "number or date columns in which a value that cannot be parsed counts as missing"},
		nn.Field{Name: "max_categories", Type: nn.TypeInteger, Min: core.Bound(2), Max: core.Bound(maxCategories),
			Summary: "the maximum number of features that a `category` or `list` column is encoded into. If the column has more distinct values, the rare and the unseen values share one feature"},
		nn.Field{Name: "dates", Type: nn.TypeText, Values: []string{cell.DayFirst, cell.MonthFirst},
			Summary: "order of day and month in ambiguous dates such as 01/02/2024"},
		nn.Field{Name: "text_files", Type: nn.TypeBoolean, Default: false,
			Summary: "reads a folder of plain text files as a table with one row for each file. The column `text` holds the content of the file, and the column `label` the name of its subfolder. A path that names a table is still read as a table"},
		imageField(), featuresField(), images.SkipUnlabeledField(), core.SplitterField(), core.UnseenField())
	fields = append(fields, retrievalFields()...)
	return core.Format{
		Entry: nn.Entry{
			Name:    Name,
			Summary: "a CSV, JSON, Parquet, Excel or NumPy table with one record per row. Columns can hold numbers, categories, dates, lists, vectors, IDs, texts and images",
			Fields:  append(append(fields, core.TokenFields("word", 64)...), core.TokenizersField()),
		},
		Decode: func(a nn.Args, bad core.Reporter) core.Options {
			return Decode(a, bad)
		},
	}
}

// TableFormat returns the catalog entry of the data format "table", which is an alias of "csv". Specs and manifests
// always use the name "csv".
func TableFormat() core.Format {
	f := Format()
	f.Name, f.Summary = TableName, "another name for `csv`"
	return f
}

// extendTableFields adds the values and descriptions that only the csv format supports to the shared job fields that
// Fields returns.
func extendTableFields(fields []nn.Field) {
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "target":
			f.Summary = "the column to predict. A `category` column means classification, a `list` column means multi-label classification, and a numeric column means regression"
		case "columns":
			f.Summary = "the type of each column. Columns that you do not list are numbers. A `category` is one-hot encoded, a `list` is multi-hot encoded, a `date` becomes calendar features, and a `text` is tokenized. A `vector` is a fixed-length list of numbers, an `id` is one token for an embedding, an `image` is a path relative to the table, and `ignore` skips the column"
		case "missing":
			f.Values = []string{"error", "drop", "mean", "median", "zero"}
			f.Summary = "how to handle missing values. `error` stops with an error, and `drop` skips the row. `mean`, `median` and `zero` impute the training set's mean, its median or 0, and skip only rows without a target"
		case "normalise":
			f.Values = []string{"standard", "minmax", "robust", "quantile", encoder.QuantileTails, "none"}
			f.Summary += ". `robust` scales by the median and the interquartile range, and clips smoothly to ±3. `quantile` replaces values with their ranks, scaled to variance 1. `quantile_tails` mixes the rank with the logarithmic distance from the median, so that outliers stay distinguishable"
		case "unknown":
			f.Summary += ". Rows that are held out from the training file never cause this error"
		}
	}
}

// Fields returns the job fields that all table-based data formats share. Its arguments are the column types that the
// format allows. The caller must fill in the summary of the "columns" field.
func Fields(types ...string) []nn.Field {
	normal := []string{"standard", "minmax", "none"}
	return []nn.Field{
		{Name: "target", Type: nn.TypeText, Required: true, Summary: "the column to predict; classes if its type is category, else a number"},
		{Name: "columns", Type: nn.TypeMap, Values: types},
		{Name: "header", Type: nn.TypeBoolean, Default: true, Summary: "the first line names the columns"},
		{Name: "names", Type: nn.TypeTexts, Summary: "the column names for a file without a header. The default names are c1, c2 and so on"},
		{Name: "separator", Type: nn.TypeText, Default: ",", Summary: "the character between fields. By default, lockstep detects a comma, semicolon, tab or vertical bar from the header"},
		{Name: "quotes", Type: nn.TypeBoolean, Default: true, Summary: "allows fields to be enclosed in double quotes. With `false`, quotes are ordinary characters"},
		core.EncodingField(),
		{Name: "sheet", Type: nn.TypeText, Summary: "the sheet to read from an Excel workbook. The default is the sheet named after the split, such as train, or else the first sheet that has the job's columns"},
		{Name: "decimal", Type: nn.TypeText, Values: []string{".", ","}, Summary: "the decimal separator. Set it if the numbers are ambiguous, such as 3.527, which could also mean 3527"},
		{Name: "missing", Type: nn.TypeText, Default: "error", Values: []string{"error", "drop", "mean", "zero"},
			Summary: "how to handle missing values: fail, drop the row, or impute the training mean or 0"},
		{Name: "missing_words", Type: nn.TypeTexts, Default: cell.DefaultMissing(), Summary: "the strings that mark a missing value. Unless you set this field, numeric columns also accept N/A, NULL, `\\N`, None, ? and a single dash"},
		{Name: "unknown", Type: nn.TypeText, Default: "error", Values: []string{"error", "zero"},
			Summary: "how to handle a category or ID that does not occur in the training set. `error` stops with an error, and `zero` encodes a category as all zeros and an ID as token 0"},
		{Name: "normalise", Type: nn.TypeText, Default: "standard", Values: normal,
			Summary: "how numeric columns are scaled, using statistics of the training set. `standard` gives mean 0 and standard deviation 1, and `minmax` gives the range 0 to 1"},
		{Name: "positive", Type: nn.TypeText, Summary: "the positive class for `binary_cross_entropy` and `roc_auc`. The default is the last class in alphabetical order"},
		{Name: "normalise_target", Type: nn.TypeText, Default: "standard", Values: normal, Summary: "how a numeric target is scaled for training"},
		{Name: "totals", Type: nn.TypeText, Values: []string{tablefile.KeepTotals, tablefile.DropTotals},
			Summary: "whether to keep or drop rows of totals, whose numbers are the sums of other rows. By default, lockstep drops such a row unless it looks like an ordinary record, for example because it has its own ID or date"},
		core.RulesField(),
	}
}
