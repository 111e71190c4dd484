// Package phrase names the findings about jobs and data that one package reports and another reacts to. They travel in
// released types that have only a text, such as profile.Column and job.Problem. Both sides use these constants,
// so rewording one changes no decision.
package phrase

// Values of profile.Column.Reason.
const (
	Constant      = "constant"
	PaddedCodes   = "codes with leading zeros"
	NamedCodes    = "codes, by the name"
	NumbersInUnit = "numbers in " // the name of the unit follows
)

// Parts of warnings and errors.
const (
	TwoSpellings  = "are two categories"
	ManySpellings = "classes differ only by case, spaces or a period"
	NoColumn      = "has no column"
	// RepeatWith precedes the flags that would adjust a plan.
	RepeatWith = "repeat the command with "
	// RestorePinned begins the remedy for files that lack the checksum which their job requires.
	RestorePinned = "; restore the original, or remove sha256"
)
