package dataset

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/text"
)

// The options of the formats, and their parts. Fields and methods are documented with the aliased types.
type (
	// Options are the settings of one format: *CSV, *Series, *Images, *IDX, *Text or *Language.
	Options = core.Options
	// Files says where the records of a split are.
	Files = core.Files
	// CSV holds the options of format csv: a table with one record per row.
	CSV = tables.CSV
	// Output says how an output of a job uses a target column.
	Output = tables.Output
	// Series holds the options of format series: windows over the rows of a table.
	Series = series.Series
	// Images holds the options of format images: a folder or archive with a folder for each class.
	Images = images.Images
	// IDX holds the options of format idx, which MNIST has.
	IDX = idx.IDX
	// Pixels says how the bytes of images are scaled.
	Pixels = images.Pixels
	// Text holds the options of format text: a running text, whose next token is the target.
	Text = text.Text
	// Tokens says how text becomes integers.
	Tokens = core.Tokens
	// Language holds the options of format language: texts or conversations for a pretrained model.
	Language = language.Language
	// Tokenizer names the tokenizer of a pretrained model for a named input.
	Tokenizer = core.Tokenizer
)

// Records, and what is wrong with them.
type (
	// Record is one record on its way from a file into a batch, with its place in the file.
	Record = core.Record
	// Forecast says what a window of a series predicts.
	Forecast = core.Forecast
	// ImageFile is the content of an image file, as a record of Values.
	ImageFile = images.ImageFile
	// Error is one thing that is wrong with the data section of a job, or with a file.
	Error = core.Error
	// Errors is all that is wrong with the data section of a job.
	Errors = core.Errors
	// Warning is something suspicious.
	Warning = core.Warning
	// WarningLog keeps the first warnings of many records, and counts the rest.
	WarningLog = core.WarningLog
)

// The parts of a Summary, and the profiles of series.
type (
	// Part describes one split.
	Part = core.Part
	// PartColumn describes a column of a table.
	PartColumn = core.PartColumn
	// PartText describes the texts of a column, or a running text.
	PartText = core.PartText
	// PartPictures describes files of images.
	PartPictures = core.PartPictures
	// Skipped counts rows or files that were left out for one reason.
	Skipped = core.Skipped
	// Count is the number of occurrences of a value.
	Count = core.Count
	// SeriesProfile is the result of ProfileSeries.
	SeriesProfile = series.SeriesProfile
	// SeriesTargets is the result of ProfileSeriesTargets.
	SeriesTargets = series.SeriesTargets
)

// For generating text.
type (
	// Coder converts between text and the tokens of a model of format text.
	Coder = text.Coder
	// Prompter encodes the prompts of a model of format language.
	Prompter = language.Prompter
)

const (
	// FirstText is the first token of a Coder that stands for text.
	FirstText = text.FirstText
	// NoTemplate, as Language.Template, makes a completion follow its prompt directly.
	NoTemplate = language.NoTemplate
	// LanguageInput is the name of the input of format language.
	LanguageInput = language.LanguageInput
)

// ErrGenerates means that a language model was asked for predictions. Let it generate instead.
var ErrGenerates = language.ErrGenerates

// IsJSONLines reports whether format language reads a file of this name as JSON Lines.
func IsJSONLines(name string) bool { return language.IsJSONLines(name) }

// Frequent lists the first words with their counts. More may exist than are given.
func Frequent(words []Count, exist int) string { return core.Frequent(words, exist) }
