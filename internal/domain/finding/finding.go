// Package finding defines structured warnings and errors about a job or its data, which one package reports and another
// reacts to. Code must branch on the Kind of a finding and never on its text, so that rewording a message cannot change
// behavior.
package finding

import (
	"errors"
	"strings"
)

// Kind identifies the cause of a finding. It implements error, so that it works with errors.Is, and it also appears in
// JSON output.
type Kind string

// Error returns the name of the kind.
func (k Kind) Error() string { return string(k) }

// These kinds explain why a column was given its type.
const (
	Constant   Kind = "constant"
	Codes      Kind = "codes"      // The numbers are codes for categories.
	Quantities Kind = "quantities" // The numbers are written with a unit.
	RowNumbers Kind = "row_numbers"
)

// These are the kinds of warnings about a job or its data. The list is not complete: each note about how a file was
// read also has its own kind.
const (
	Leak       Kind = "leak"
	Suspect    Kind = "suspect" // The column should perhaps be ignored.
	Spellings  Kind = "spellings"
	Lookalike  Kind = "lookalike"   // The column almost parses as numbers or dates.
	Invalid    Kind = "invalid"     // Some values are not of the column's type.
	LeftOut    Kind = "left_out"    // Some files are not read.
	Ambiguous  Kind = "ambiguous"   // Some files may belong to another split.
	Unlabeled  Kind = "unlabeled"   // Rows with the label -1 are skipped.
	NoTarget   Kind = "no_target"   // Some rows have no target value.
	StartModel Kind = "start_model" // The model that the job starts from may spoil its results.
	NewGap     Kind = "new_gap"     // A new record lacks a value that every training record had.
	Emptied    Kind = "emptied"     // Nearly all new records so far lack a column's value. Training records may have lacked it too.
	Empty      Kind = "empty"       // An input column is empty in all training rows.
	Useless    Kind = "useless"     // An input column carries no information, and should be ignored.
)

// These are the kinds of errors.
const (
	NoColumn Kind = "no_column"
	Checksum Kind = "checksum" // A file does not match the checksum in the job.
)

// Place identifies the part of a job or its data that a finding is about.
type Place struct {
	Field  string // the path of a job field, such as data.test.path
	Split  string // train, validation or test
	Column string
}

// At returns the location of a warning or error about the job field with the given path. If the path contains the name
// of a column or a dataset split, that is filled in too.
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

// Error returns the problem, followed by the remedy if there is one.
func (f Finding) Error() string {
	if f.Remedy == "" {
		return f.Problem
	}
	return f.Problem + "; " + f.Remedy
}

// Is reports whether target is the kind of the finding.
func (f Finding) Is(target error) bool { return f.Kind != "" && target == error(f.Kind) }

// Of extracts the Finding, or at least its Kind, from an error chain, and attributes it to the given job field.
func Of(err error, field string) Finding {
	f, ok := errors.AsType[Finding](err)
	if !ok {
		f.Kind, _ = errors.AsType[Kind](err)
	}
	f.Place = At(field)
	return f
}

// OfChecksum returns the finding for data whose checksum differs from the checksum in the job. The last argument is
// appended to the remedy.
func OfChecksum(subject, has, required, more string) Finding {
	return Finding{Kind: Checksum, Problem: subject + " the checksum " + has + ", but the job requires " + required, Remedy: "restore the original, or remove sha256" + more}
}
