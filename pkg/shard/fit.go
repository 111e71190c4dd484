package shard

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Fit holds the preprocessing parameters, such as scales and vocabularies, that were fitted to the training files
// before training. The same parameters are applied unchanged to test files and to later predictions.
type Fit struct {
	// Columns describes how each input is encoded, in the order in which a record stores the inputs. The inputs are the
	// columns of a table, or the channels of an image.
	Columns []Column `json:"columns,omitempty"`
	// Target describes the scaling of numeric targets: a network output p stands for p*Scale + Shift in the units of
	// the file. If the job has named targets, Target has one column for each target, including class targets.
	Target []Column `json:"target,omitempty"`
	// Classes lists the names of the target's classes, indexed by class label.
	Classes []string `json:"classes,omitempty"`
	// Vocabulary lists the tokens; token i is Vocabulary[i].
	Vocabulary []string `json:"vocabulary,omitempty"`
	// Tokenizer is the version of the rules that split text into tokens. Older releases recorded no version, so 0 means
	// version 1.
	Tokenizer int `json:"tokenizer,omitempty"`
	// Tokenizers holds the tokenizers of pretrained models. A named input that has an entry here is encoded with that
	// tokenizer instead of Vocabulary.
	Tokenizers []Tokenizer `json:"tokenizers,omitempty"`
	// Padded means that the network ignores the padding tokens of texts. Older releases did not set this field, so
	// their models continue to treat padding as part of the text.
	Padded bool `json:"padded,omitempty"`
	// Decoder is the version of the rules that decode image files. Releases that had only version 1 did not record it,
	// so 0 means version 1.
	Decoder int `json:"decoder,omitempty"`
	// Splitter is the version of the algorithm that randomly chose the held-out records from the training file. It is 0
	// for the first version, and also if no records were held out at random.
	Splitter int `json:"splitter,omitempty"`
	// Unseen is set if the held-out records were chosen by their content, which version 3 of that algorithm does.
	Unseen *Unseen `json:"unseen,omitempty"`
	// Separator is the character between the fields of the training table, such as ";". It is recorded only if the job
	// sets a decimal separator (data.decimal), and is "" otherwise. That decimal separator then applies to files that
	// have this field separator.
	Separator string `json:"separator,omitempty"`
	// Chat means that a language model was trained on conversations in a chat template. System is the system message of
	// those conversations, if nearly all of them have the same one.
	Chat   bool   `json:"chat,omitempty"`
	System string `json:"system,omitempty"`
	// TemplateArguments is the JSON object chat_template_kwargs of the training conversations, if nearly all of
	// them have the same one.
	TemplateArguments string `json:"template_arguments,omitempty"`
	// Formatted means that some training conversations were already formatted with the chat template in the data files.
	Formatted bool `json:"formatted,omitempty"`
	// Omitted is the text of the system turn that the chat template inserts by default. It is set only if the training
	// conversations were already formatted without that turn. Prompts then leave the turn out as well.
	Omitted string `json:"omitted,omitempty"`
	// Time describes the time column of a time series. It is nil if the job reads no times.
	Time *Time `json:"time,omitempty"`
	// Forecast describes how a time series is cut into input windows. It is nil in the models of older releases. For
	// those models, test windows stay within the test rows, and a change of daylight saving time counts as a gap in the
	// series.
	Forecast *Forecast `json:"forecast,omitempty"`
	// Interactions is set only for the data of a recommender. Classes then holds the names of the items.
	Interactions *Interactions `json:"interactions,omitempty"`
}

// Unseen describes records that a model was not trained on, without identifying any. They are the records whose hash,
// as a fraction, is less than Below and lies in none of the Gaps.
type Unseen struct {
	Below float64 `json:"below"`
	// Gaps lists the ranges below the bound that do have a training record. Gap i covers the hashes from i/10000 up to
	// (i+1)/10000.
	Gaps []int  `json:"gaps,omitempty"`
	Seed uint64 `json:"seed,omitempty"`
	// Columns lists the hashed columns of a table. If the table was split by group, the group is hashed instead. For
	// conversations, it holds "answers" if those were hashed as well as the prompts.
	Columns []string `json:"columns,omitempty"`
	// ByInputs is set if the rows of a table were hashed by their ids, but the bound also holds for the hashes of their
	// inputs. Only a model has it.
	ByInputs bool `json:"by_inputs,omitempty"`
	// Checksums is set if the job has data.checksums. Only a model has it.
	Checksums *Checksums `json:"checksums,omitempty"`
	// EveryClass gives the validation set a record of each class for which one can be spared. Only a job sets it.
	EveryClass bool `json:"every_class,omitempty"`
}

// Checksums describes a table as a whole, so that a later job can tell what has changed in it.
type Checksums struct {
	Rows int64 `json:"rows"`
	// Columns has a sum for each input column, over the hashes of each value together with its row's target. It covers
	// the first 65,536 rows.
	Columns map[string]uint32 `json:"columns"`
	// Inputs is a count sketch of the hashes of the rows' inputs. WithIDs is one of the inputs together with the ids, if
	// the table has them.
	Inputs  []int32 `json:"inputs"`
	WithIDs []int32 `json:"with_ids,omitempty"`
	// Numbers is set if the ids end in numbers that have few gaps.
	Numbers *Numbers `json:"numbers,omitempty"`
}

// Numbers holds the range of a table's ids, and for each column a sum over the hashes of each value together with
// its row's id.
type Numbers struct {
	First   uint64            `json:"first"`
	Last    uint64            `json:"last"`
	Columns map[string]uint32 `json:"columns"`
	// Older is the same for the first 80 to 90% of the rows.
	Older *Numbers `json:"older,omitempty"`
}

// HoldsRecords reports whether f contains records of the training data, which then also end up in the model file. That
// is the case for a recommender, which stores the items of every user.
func (f *Fit) HoldsRecords() bool { return f.Interactions != nil }

// Interactions holds the data that a recommender keeps about its users and items.
type Interactions struct {
	// MinRating is the lowest rating that counts as a user liking an item.
	MinRating float64 `json:"min_rating,omitempty"`
	// Likes holds, for each item, the number of users who like the item. If the job sets data.repeats, every row in
	// which a user likes the item counts, so one user can count several times.
	Likes []int64 `json:"likes"`
	// Histories holds the items of every user, including held-out items, in the encoding of package dataset. It is
	// empty in the manifests of held-out splits.
	Histories []byte `json:"histories,omitempty"`
	// Extensible means that items in the records passed for prediction are added to the user's history. Release 0.4 did
	// not set this field, so its models read only the user from a record.
	Extensible bool `json:"extensible,omitempty"`
}

// Forecast holds the preprocessing parameters for forecasting the time series in a table.
type Forecast struct {
	// Season is the length of the target's seasonal cycle, in rows. It is 1 if the target is not seasonal.
	Season int `json:"season"`
	// Ahead lists the features whose future values are known in advance: first the known table columns, then the
	// calendar features. In each row of an input window they come after the features of Fit.Columns. Their values
	// belong to the time one forecast horizon after that row.
	Ahead []Column `json:"ahead,omitempty"`
	// WindowScaling means that the targets of each input window are standardized with that window's own statistics.
	// Deviations then maps each series to the typical standard deviation of each target within a window.
	WindowScaling bool                 `json:"window_scaling,omitempty"`
	Deviations    map[string][]float64 `json:"deviations,omitempty"`
	// SmoothedSeason is set if the job uses data.smoothing, which appends forecasts to the network's input. It is the
	// season length of those forecasts. It is 0 if no such forecasts are appended.
	SmoothedSeason int `json:"smoothed_season,omitempty"`
	// NonNegative lists the targets that have no negative value in the training rows.
	NonNegative []string `json:"non_negative,omitempty"`
}

// RowColumns returns the columns of one input row: Columns, followed by Forecast.Ahead for a time series.
func (f Fit) RowColumns() []Column {
	if f.Forecast == nil {
		return f.Columns
	}
	return slices.Concat(f.Columns, f.Forecast.Ahead)
}

// Time describes how the times of a time series are written, and how far apart its rows are.
type Time struct {
	// Order is the order of day and month in the file, "dmy" or "mdy", or "" if it does
	// not matter.
	Order string `json:"order,omitempty"`
	// Part is set if the time is given in two columns: the year, and the number of a period within the year. It
	// specifies the kind of period, and is "quarter" or "week" for those two. For other periods of equal length, except
	// months, it is the number of periods per year, such as "13".
	Part string `json:"part,omitempty"`
	// Numbers means that the times are plain numbers. The times in later files are then read as plain numbers too, even
	// if they look like serial dates or Unix times.
	Numbers bool `json:"numbers,omitempty"`
	// Step is the interval between consecutive rows, in seconds or, for a numeric time column, in that column's unit.
	// Zero means that all rows count as consecutive, whatever their times are.
	Step float64 `json:"step,omitempty"`
	// Workdays means that the series skips Saturdays and Sundays.
	Workdays bool `json:"workdays,omitempty"`
}

// Same reports whether two sets of preprocessing parameters encode records in the same way, so that a network can take
// either encoding. Differences in how the files format their numbers are ignored.
func (f Fit) Same(g Fit) bool {
	a, err := json.Marshal(f.coded())
	b, err2 := json.Marshal(g.coded())
	return err == nil && err2 == nil && bytes.Equal(a, b)
}

// coded returns a copy of the preprocessing parameters without the fields that do not affect how records are encoded.
func (f Fit) coded() Fit {
	plain := func(columns []Column) []Column {
		columns = slices.Clone(columns)
		for i := range columns {
			columns[i].Decimal, columns[i].Unit, columns[i].Low, columns[i].High = "", "", 0, 0
			columns[i].Order, columns[i].Separator = "", ""
			columns[i].Optional = false
		}
		return columns
	}
	f.Columns, f.Target, f.Time, f.Separator = plain(f.Columns), plain(f.Target), nil, ""
	f.Padded, f.Splitter, f.Formatted = false, 0, false
	f.Unseen = nil
	if c := f.Forecast; c != nil && (c.WindowScaling || len(c.Ahead) > 0 || c.SmoothedSeason > 0) {
		f.Forecast = &Forecast{Ahead: plain(c.Ahead), WindowScaling: c.WindowScaling, Deviations: c.Deviations, SmoothedSeason: c.SmoothedSeason}
	} else {
		f.Forecast = nil
	}
	if x := f.Interactions; x != nil {
		f.Interactions = &Interactions{MinRating: x.MinRating, Likes: x.Likes, Histories: x.Histories}
	}
	if f.Tokenizer == 1 {
		f.Tokenizer = 0
	}
	if f.Decoder == 1 {
		f.Decoder = 0
	}
	return f
}
