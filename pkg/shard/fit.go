package shard

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Fit holds what was learned from the training files before training. It is applied
// unchanged to test files and to later predictions.
type Fit struct {
	// Columns describes the inputs in the order of the record: the columns of a
	// table, or the channels of an image.
	Columns []Column `json:"columns,omitempty"`
	// Target describes a target of numbers: an output p of the network means p*Scale +
	// Shift in the units of the file. If the targets are named, it has a column for each, also for classes.
	Target []Column `json:"target,omitempty"`
	// Classes names the classes; class i is Classes[i].
	Classes []string `json:"classes,omitempty"`
	// Vocabulary lists the tokens; token i is Vocabulary[i].
	Vocabulary []string `json:"vocabulary,omitempty"`
	// Tokenizer is the version of the rules that cut text into tokens. 0 means 1: older
	// fits have no version.
	Tokenizer int `json:"tokenizer,omitempty"`
	// Tokenizers are those of pretrained models, which encode some named inputs instead of Vocabulary.
	Tokenizers []Tokenizer `json:"tokenizers,omitempty"`
	// Padded means that networks leave the padding of texts out. Older fits lack it, and their
	// models keep counting the padding.
	Padded bool `json:"padded,omitempty"`
	// Decoder is the version of the rules that turn files into images; 0 is 1, of a fit that
	// was made before there was another.
	Decoder int `json:"decoder,omitempty"`
	// Splitter is the version of the rules that held records out of the training file at random. It is
	// 0 for the first version, and if none were.
	Splitter int `json:"splitter,omitempty"`
	// Separator is the field separator of the training table if the job sets data.decimal,
	// which describes files of that dialect. Otherwise it is "".
	Separator string `json:"separator,omitempty"`
	// Chat means that a language model's training data has conversations in a chat template. System
	// is the system message if all of them have the same.
	Chat   bool   `json:"chat,omitempty"`
	System string `json:"system,omitempty"`
	// TemplateArguments is the JSON object chat_template_kwargs if all conversations have the same.
	TemplateArguments string `json:"template_arguments,omitempty"`
	// Formatted means that some of these conversations were in the template already.
	Formatted bool `json:"formatted,omitempty"`
	// Omitted is the template's default system turn if such conversations lack it. Prompts then lack it too.
	Omitted string `json:"omitted,omitempty"`
	// Time describes the times of a series; nil if none are read.
	Time *Time `json:"time,omitempty"`
	// Forecast says how the windows of a series are made. Fits of older versions lack it: their
	// test windows stay within the test rows, and a change of daylight saving time is a gap.
	Forecast *Forecast `json:"forecast,omitempty"`
	// Interactions is nil unless the data is for recommendations. Classes then names the items.
	Interactions *Interactions `json:"interactions,omitempty"`
}

// HoldsRecords reports whether the fit, and so a model file, has records of the data: the items of every user.
func (f *Fit) HoldsRecords() bool { return f.Interactions != nil }

// Interactions holds what a recommender knows of its users and items.
type Interactions struct {
	// MinRating is the lowest rating of an item that its user likes.
	MinRating float64 `json:"min_rating,omitempty"`
	// Likes has, for each item, the number of users who like it, or with data.repeats of their rows.
	Likes []int64 `json:"likes"`
	// Histories has the items of all users, held-out ones included, as package dataset encodes them.
	// Manifests of held-out sets lack it.
	Histories []byte `json:"histories,omitempty"`
	// Extensible means that the items in new records extend the histories. Fits of release 0.4 lack it, and
	// their models read only the user.
	Extensible bool `json:"extensible,omitempty"`
}

// Forecast holds what was learned about the series of a table.
type Forecast struct {
	// Season is the number of rows after which the target repeats; 1 if it does not.
	Season int `json:"season"`
	// Ahead lists the features that follow Fit.Columns in each row of a window, and describe the
	// row that is the horizon later: columns that are known in advance, then the calendar.
	Ahead []Column `json:"ahead,omitempty"`
	// WindowScaling means that each window's targets are standardized by its own statistics.
	// Deviations then holds, by series, the usual standard deviation of each target within a window.
	WindowScaling bool                 `json:"window_scaling,omitempty"`
	Deviations    map[string][]float64 `json:"deviations,omitempty"`
	// SmoothedSeason is the season of the forecasts that data.smoothing appends; 0 without them.
	SmoothedSeason int `json:"smoothed_season,omitempty"`
	// NonNegative names the targets without a negative value in the training rows.
	NonNegative []string `json:"non_negative,omitempty"`
}

// RowColumns returns the columns of one row of the input: Columns, and those ahead in a series.
func (f Fit) RowColumns() []Column {
	if f.Forecast == nil {
		return f.Columns
	}
	return slices.Concat(f.Columns, f.Forecast.Ahead)
}

// Time says how the rows of a series follow each other.
type Time struct {
	// Order is the order of day and month in the file, "dmy" or "mdy", or "" if it does
	// not matter.
	Order string `json:"order,omitempty"`
	// Part is "quarter" or "week" if the time has two columns, the year and the number of such a part of it.
	// For other equal parts than these and months it is their number, such as "13".
	Part string `json:"part,omitempty"`
	// Numbers means that the times are plain numbers, even if those of a later file could be serial dates or Unix times.
	Numbers bool `json:"numbers,omitempty"`
	// Step is the distance between neighbouring rows, in seconds or in the unit of a
	// column of numbers. 0 means that all rows are neighbours, whatever their times.
	Step float64 `json:"step,omitempty"`
	// Workdays means that Saturdays and Sundays do not count.
	Workdays bool `json:"workdays,omitempty"`
}

// Same reports whether records encoded by f and by g mean the same to a network. How the
// files write numbers does not matter.
func (f Fit) Same(g Fit) bool {
	a, err := json.Marshal(f.coded())
	b, err2 := json.Marshal(g.coded())
	return err == nil && err2 == nil && bytes.Equal(a, b)
}

// coded returns f without the fields that do not affect how records are encoded.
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
