// Package rules defines the versions of the rules for reading tables and chats and for labeling predictions. The input
// of a stored model is always read by the rules of the release that trained it, because its weights were fitted to that
// interpretation of the data.
//
//	version  releases
//	1        up to 0.3
//	2        0.4
//	3        0.5
//	4        0.6
//	5        from 0.7 on
//	6        from 0.8 on, for the jobs whose data it reads differently; it implies edition 10
//	7        from 0.9 on, for the jobs whose chats it reads differently; it implies edition 11
//	8        from 0.12 on, for the jobs whose chats it reads differently; it implies edition 11, like version 7
//
// A job uses version 5 unless it sets data.rules. The job in a model file states its version, unless the numerics
// edition in the model's provenance implies it.
//
// # Changing a reader
//
// If the old reader gave a usable result, add a version and a method that describes the change. The reader keeps both
// behaviors and calls that method to choose between them. New jobs that need the version get it when they are resolved.
// List it among the features in pkg/job, which keeps those jobs away from older workers.
//
// A reader that failed, or returned values that were not in the file, is simply corrected.
// TestStoredModelsPredictAsTheirRelease in internal/testing/e2e fails if a reader changes without a new version.
package rules

import "cmp"

// Version identifies a set of rules for reading data. The zero value means Default.
type Version int

const (
	// First is the oldest version of the rules for reading data.
	First Version = 1
	// Default is the version of the data-reading rules for a job that does not set data.rules. It must never change,
	// because stored jobs rely on it.
	Default Version = 5
	// NewestOfTables is the last version that has changed how tables are read.
	NewestOfTables Version = 6
	// ForeignChats is the version that reads chats in the forms that other training tools write.
	ForeignChats Version = 7
	// CleanedChats is the version that tolerates stray system messages and roles in any case, and drops the padding of
	// tool calls.
	CleanedChats Version = 8
	// Newest is the highest version of the data-reading rules that a job may request.
	Newest = CleanedChats
	// Unstated is the version of the data-reading rules that is assumed for a model file that records neither this
	// version nor the version of its numerics.
	Unstated Version = 2
)

// Stored returns the version of the data-reading rules that a model was trained with. The arguments come from the model
// file: the data.rules field of its job, and the version of the numerics (edition) that trained it. Each is 0 if the
// file lacks it.
func Stored(stated Version, edition int) Version {
	const lastOfFirst, lastOfSecond, lastOfThird, lastOfFourth = 5, 6, 7, 8
	switch {
	case stated != 0:
		return stated
	case 0 < edition && edition <= lastOfFirst:
		return First
	case edition > lastOfFourth:
		return Default
	case edition > lastOfThird:
		return 4
	case edition > lastOfSecond:
		return 3
	}
	return Unstated
}

func (v Version) since(first Version) bool { return cmp.Or(v, Default) >= first }

// DurationsInSeconds reports whether durations are converted to seconds. Otherwise they are the numbers that
// the file stores, such as nanoseconds in Parquet and days in Excel, and text such as "3 days" is not a number.
func (v Version) DurationsInSeconds() bool { return v.since(2) }

// DatesMayHaveZeros reports whether an Excel cell format with literal zeros, such as hh:00, is recognized as a date or
// time. Otherwise such cells are read as numbers.
func (v Version) DatesMayHaveZeros() bool { return v.since(2) }

// LooseCategories reports whether categorical values are matched loosely. A value then matches a category that differs
// only in case or spaces, and categories that differ only in invisible characters are merged. Otherwise loose matching
// is used only where an unknown value would be an error.
func (v Version) LooseCategories() bool { return v.since(2) }

// LabelsByLoss reports whether the output format for a target column of type list depends on the model's loss and last
// layer. Otherwise predictions for such a column are always labels with probabilities.
func (v Version) LabelsByLoss() bool { return v.since(2) }

// SumsByArithmetic reports whether a table row is dropped if it is the sum of other rows, whatever its label. Otherwise
// only the last row can be dropped, and only if it begins with a word such as Total.
func (v Version) SumsByArithmetic() bool { return v.since(3) }

// TablesOfR reports whether the output of R's write.table, with its space separators and row names, is recognized.
// Otherwise a header that has fewer fields than the rows may be mistaken for a title.
func (v Version) TablesOfR() bool { return v.since(3) }

// LocalSpellings reports whether regional and accounting notations are parsed. Numbers may then be written as $(12.50),
// $-, R$ 12,50, Rp 12.000 or 12.-, and a padded dash means 0. Times may use month names in many languages, a year with
// a quarter or week, or Unix time.
//
// Under older rules these values are invalid or missing. In addition, the number beside a year is always a month, the
// serial dates of a time series are plain numbers, and a value such as $812 is taken as evidence that the comma in
// $1,250 is a decimal separator.
func (v Version) LocalSpellings() bool { return v.since(3) }

// LooseSeries reports whether differences in case, spaces and invisible characters are ignored in the names of time
// series, as they are in categories (see LooseCategories). Two series whose names merely look alike are then read as
// one series.
func (v Version) LooseSeries() bool { return v.since(3) }

// UntrimmedTexts reports whether a text is passed to a pretrained tokenizer with its leading and trailing white space.
// Otherwise the text is trimmed first.
func (v Version) UntrimmedTexts() bool { return v.since(3) }

// ChatsAsInTransformers reports whether chat templates behave as in the Transformers library: null is written as None,
// map('upper') is applied, and keys are sorted without regard to case. Conversations in the Hermes style then also get
// their tools and tags only once, whereas older rules add them twice.
func (v Version) ChatsAsInTransformers() bool { return v.since(3) }

// FunctionsAreTools reports whether the "functions" field of a conversation is read as its list of tools. Otherwise the
// field is ignored.
func (v Version) FunctionsAreTools() bool { return v.since(3) }

// ChecksGuesses reports whether a guess about the meaning of a cell must be plausible for the whole column. Older rules
// make these mistakes:
//
//   - Br01 is read as money, and 24-Jan as a date in 2024.
//   - Any numbers in the range of dates become dates if the column has a name such as "date".
//   - A year with 13 periods is read as weeks.
//   - Vectors are read as tags.
//   - A row that is the sum of other rows is dropped even if it has its own id or date.
func (v Version) ChecksGuesses() bool { return v.since(4) }

// ChatsAsInGeneration reports whether chats are formatted as they are for text generation. A text or prompt that
// already has the chat template's markup then counts as a chat, instead of getting a second end token or template. A
// held-out conversation also gets the system message and the template arguments that were used in training, instead of
// only its own.
func (v Version) ChatsAsInGeneration() bool { return v.since(4) }

// MembersAreColumns reports whether the members of a nested JSON object become columns of their own, such as
// customer.age. Otherwise the object is one column of JSON text. The same rule normalizes the spelling of JSON cells,
// and allows decimal commas in JSON strings.
func (v Version) MembersAreColumns() bool { return v.since(5) }

// NullsOfSQL reports whether \N, which MySQL and PostgreSQL export for NULL, counts as a missing value in numeric
// columns and in the columns of a chat other than its prompt. Otherwise it is ordinary text.
func (v Version) NullsOfSQL() bool { return v.since(5) }

// ReviewsColumns reports whether column type inference detects lists of numbers such as 4,27, images in a subfolder,
// and short texts whose words predict the target. Otherwise the lists are read as decimal numbers, and the image names
// and texts as identifiers or categories.
func (v Version) ReviewsColumns() bool { return v.since(5) }

// KeysOfWholeTable reports whether the columns of a JSON table are derived from the keys in all of its files. A table
// with too many columns is then rejected. In addition, the keys at all depths of a nested object decide whether it is a
// map with arbitrary keys or a fixed set of columns.
//
// Under older rules the first file determines the columns, and each level of an object is judged separately.
func (v Version) KeysOfWholeTable() bool { return v.since(6) }

// RecordsGaps reports whether every column with missing values in the training data is recorded as optional. Otherwise
// only a missing-value indicator shows that a column had missing values.
func (v Version) RecordsGaps() bool { return v.since(6) }

// MasksOfOtherTools reports whether flags such as "train": false and "loss_weight": 0 exclude a chat answer from the
// loss. Otherwise only "weight": 0 does.
func (v Version) MasksOfOtherTools() bool { return v.since(7) }

// MessagesInStrings reports whether a prompt or completion string that contains a list of messages, in JSON or Python
// syntax, is parsed into those messages. Otherwise the string is the text of a single message.
func (v Version) MessagesInStrings() bool { return v.since(7) }

// ChatsBeforeTheirText reports whether a record with both a conversation and a "text" field is read as a conversation
// if the text is empty or only repeats the conversation, as in Alpaca. Otherwise the record is read as a plain
// document.
func (v Version) ChatsBeforeTheirText() bool { return v.since(7) }

// MessagesMayQuoteMarkup reports whether the chat template is applied to a list of messages even if the question
// contains the template's own markup. Otherwise such a question is treated as a chat that is already formatted.
func (v Version) MessagesMayQuoteMarkup() bool { return v.since(7) }

// ToleratesStrayChats reports whether a model keeps a system message, and template arguments, that nearly all of its
// training conversations share. Otherwise all conversations must have them, in the same spelling.
func (v Version) ToleratesStrayChats() bool { return v.since(8) }

// DropsPadding reports whether a tool call loses the null arguments that its tool does not declare, and a tool loses
// the parameters whose schema is null. Otherwise the model is trained on them.
func (v Version) DropsPadding() bool { return v.since(8) }

// LooseRoles reports whether a CSV file, or a list of messages in a string, is recognized as a chat if its roles have
// capital letters or surrounding spaces. Otherwise it is read as plain text. Where the data can only be a chat, all
// versions accept such roles.
func (v Version) LooseRoles() bool { return v.since(8) }
