// Package finding describes what one package finds in a job or its data, and another reacts to. Code decides by the
// kind of a finding, and its sentence is rendered last, so rewording it changes no decision.
package finding

import (
	"errors"
	"strings"
)

// Kind names the cause of a finding. It is an error, for errors.Is, and a value in JSON.
type Kind string

// Error returns the name of the kind.
func (k Kind) Error() string { return string(k) }

// The kinds that explain the type of a column.
const (
	Constant   Kind = "constant"
	Codes      Kind = "codes"      // numbers that are categories
	Quantities Kind = "quantities" // numbers with a unit
	RowNumbers Kind = "row_numbers"
)

// The kinds of warnings. Each note on how a file was read has a further one.
const (
	Leak       Kind = "leak"
	Suspect    Kind = "suspect" // the column should perhaps be ignored
	Spellings  Kind = "spellings"
	Lookalike  Kind = "lookalike"   // the column is almost numbers or dates
	Invalid    Kind = "invalid"     // some values are not of the column's type
	LeftOut    Kind = "left_out"    // files are not read
	Ambiguous  Kind = "ambiguous"   // files may belong to another split
	Unlabeled  Kind = "unlabeled"   // rows are left out for the label -1
	NoTarget   Kind = "no_target"   // rows lack the target
	StartModel Kind = "start_model" // the model that the job starts from may spoil its results
	NewGap     Kind = "new_gap"     // a new record lacks a value that every training record had
	Emptied    Kind = "emptied"     // nearly all new records so far lack a value that training records may have lacked too
	Empty      Kind = "empty"       // an input has no value in any training row
	Useless    Kind = "useless"     // an input tells nothing, so the remedy is to ignore it
)

// The kinds of errors.
const (
	NoColumn Kind = "no_column"
	Checksum Kind = "checksum" // a file lacks the checksum that its job requires
)

// Place is what a finding concerns.
type Place struct {
	Field  string // of the job, such as data.test.path
	Split  string // train, validation or test
	Column string
}

// At returns the place of a field of the job.
func At(field string) Place {
	p := Place{Field: field}
	if column, ok := strings.CutPrefix(field, "data.columns."); ok {
		p.Column = column
	}
	for _, split := range []string{"train", "validation", "test"} {
		if strings.HasPrefix(field+".", "data."+split+".") {
			p.Split = split
		}
	}
	return p
}

// Finding is a warning or an error. Any field may be empty.
type Finding struct {
	Kind Kind
	Place
	Problem, Remedy string
}

// Error returns the sentence.
func (f Finding) Error() string {
	if f.Remedy == "" {
		return f.Problem
	}
	return f.Problem + "; " + f.Remedy
}

// Is reports whether target is the kind of the finding.
func (f Finding) Is(target error) bool { return f.Kind != "" && target == error(f.Kind) }

// Of returns the finding or the kind in the tree of an error about a field.
func Of(err error, field string) Finding {
	f, ok := errors.AsType[Finding](err)
	if !ok {
		f.Kind, _ = errors.AsType[Kind](err)
	}
	f.Place = At(field)
	return f
}

// OfChecksum returns the finding for something that has another checksum than its job requires. more continues the remedy.
func OfChecksum(subject, has, required, more string) Finding {
	return Finding{Kind: Checksum, Problem: subject + " the checksum " + has + ", but the job requires " + required, Remedy: "restore the original, or remove sha256" + more}
}
