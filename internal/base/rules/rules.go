// Package rules numbers the rules by which tables and chats are read and predictions are named. A stored model is
// read by the rules of the release that wrote it, because its weights were fitted to that reading.
//
//	version  releases
//	1        up to 0.3
//	2        0.4
//	3        0.5
//	4        0.6
//	5        from 0.7 on
//	6        from 0.8 on, for the jobs whose data it reads differently; it implies edition 10
//	7        from 0.9 on, for the jobs whose chats it reads differently; it implies edition 11
//
// A job has version 5 unless data.rules names another. The job in a model file names its version,
// unless the edition in its provenance implies it.
//
// # Changing a reader
//
// If the old reader gave a usable result, add a version, and a method that says what it changes. The reader
// asks that method and keeps both ways. Resolving writes the version into the new jobs that need it, with an edition that knows it.
// A reader that failed, or gave values that were not in the file, is
// simply corrected. TestStoredModelsPredictAsTheirRelease in internal/testing/e2e notices a change that lacks a version.
package rules

import "cmp"

// Version is a set of rules. The zero value means Default.
type Version int

const (
	// First is the oldest version.
	First Version = 1
	// Default is the version of a job that names none. It never changes, because resolved jobs rely on it.
	Default Version = 5
	// NewestOfTables is the last version that has changed how tables are read.
	NewestOfTables Version = 6
	// Newest is the highest version that a job may name.
	Newest Version = 7
	// Unstated is the version of a model file that names none, and has no edition.
	Unstated Version = 2
)

// Stored returns the version of a model file. stated is data.rules of its job, and edition that of its
// provenance; each is 0 if the file lacks it.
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

// DatesMayHaveZeros reports whether an Excel format such as hh:00 shows a date or a time. Otherwise its cells are numbers.
func (v Version) DatesMayHaveZeros() bool { return v.since(2) }

// LooseCategories reports whether a word that differs from a category only by case or spaces is that category,
// and whether categories that differ by invisible characters are one. Otherwise such a word is unknown, and
// is matched only where an unknown word would be an error.
func (v Version) LooseCategories() bool { return v.since(2) }

// LabelsByLoss reports whether the loss and the last layer decide whether a target of type list is
// predicted as labels with probabilities. Otherwise it always is.
func (v Version) LabelsByLoss() bool { return v.since(2) }

// SumsByArithmetic reports whether rows that are sums of other rows are left out, whatever their label.
// Otherwise only a last row is, if it begins with a word such as Total.
func (v Version) SumsByArithmetic() bool { return v.since(3) }

// TablesOfR reports whether the spaces and row names of R's write.table are recognized. Otherwise a header
// that is shorter than the rows may be a title.
func (v Version) TablesOfR() bool { return v.since(3) }

// LocalSpellings reports whether numbers may be written as $(12.50), $-, R$ 12,50, Rp 12.000 and 12.-, or as a
// padded dash for 0; and times with months in many languages, as year and quarter or week, or as Unix times.
// Otherwise these are invalid or missing, the number beside a year is a month, the serial dates of a series
// are plain numbers, and $812 shows that $1,250 has decimals.
func (v Version) LocalSpellings() bool { return v.since(3) }

// LooseSeries reports whether series whose names are one category, such as those that look alike, are one series.
func (v Version) LooseSeries() bool { return v.since(3) }

// UntrimmedTexts reports whether a pretrained tokenizer gets a text with the white space around it. Otherwise that is removed.
func (v Version) UntrimmedTexts() bool { return v.since(3) }

// ChatsAsInTransformers reports whether a chat template writes a null as None, applies map('upper') and sorts keys
// without regard to case, and whether data in the Hermes style get their tools and tags once. Otherwise they get them twice.
func (v Version) ChatsAsInTransformers() bool { return v.since(3) }

// FunctionsAreTools reports whether the "functions" of a conversation are its tools. Otherwise they are not read.
func (v Version) FunctionsAreTools() bool { return v.since(3) }

// ChecksGuesses reports whether a guess must be plausible for its whole column. Otherwise Br01 is money, 24-Jan is in 2024, a name such as
// date makes dates of any numbers in their range, 13 periods are weeks, vectors are tags, and a sum is left out even if it has its own id or date.
func (v Version) ChecksGuesses() bool { return v.since(4) }

// ChatsAsInGeneration reports whether a text or prompt that is in the chat template already is a chat, and whether a
// held-out conversation gets the system message and the template arguments of training. Otherwise the first gets a
// second end token or template, and the second has only its own.
func (v Version) ChatsAsInGeneration() bool { return v.since(4) }

// MembersAreColumns reports whether the members of a JSON object in a record are columns, such as customer.age.
// Otherwise the object is one column of JSON text. With it, JSON cells get one spelling, and JSON strings may have decimal commas.
func (v Version) MembersAreColumns() bool { return v.since(5) }

// NullsOfSQL reports whether \N, the NULL in exports of MySQL and PostgreSQL, is missing among numbers and in chats. Otherwise it is a word.
func (v Version) NullsOfSQL() bool { return v.since(5) }

// ReviewsColumns reports whether inference finds lists of numbers such as 4,27, images in a subfolder, and short texts whose
// words predict the target. Otherwise the first are decimals, and the others identifiers or categories.
func (v Version) ReviewsColumns() bool { return v.since(5) }

// KeysOfWholeTable reports whether the keys of all JSON files of a table decide its columns, whether the keys at all depths of an object
// decide if it is a map, and whether the columns have a limit. Otherwise the first file decides, and each level of an object by itself.
func (v Version) KeysOfWholeTable() bool { return v.since(6) }

// RecordsGaps reports whether a fit marks every column that has gaps as optional. Otherwise only an indicator shows them.
func (v Version) RecordsGaps() bool { return v.since(6) }

// MasksOfOtherTools reports whether marks such as "train": false and "loss_weight": 0 take the loss from an answer.
// Otherwise only "weight": 0 does.
func (v Version) MasksOfOtherTools() bool { return v.since(7) }

// MessagesInStrings reports whether a prompt or completion that spells a list of messages, in JSON or as Python prints
// it, is those messages. Otherwise it is the text of one message.
func (v Version) MessagesInStrings() bool { return v.since(7) }

// ChatsBeforeTheirText reports whether a record is a conversation if its "text" is empty or only repeats that, as in Alpaca.
// Otherwise it is a document.
func (v Version) ChatsBeforeTheirText() bool { return v.since(7) }

// MessagesMayQuoteMarkup reports whether a list of messages gets its template even if its question has the template's
// markup. Otherwise that question counts as a formatted chat.
func (v Version) MessagesMayQuoteMarkup() bool { return v.since(7) }
