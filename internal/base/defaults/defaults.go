// Package defaults holds the default settings that several packages share, and records where each setting of a job came
// from. Package resolve applies the defaults. A job whose settings have all been filled in is called resolved.
//
// Only today's defaults exist. A resolved job never gets defaults again, so changing one needs no switch and no
// version: change the value, and mention it in CHANGELOG.md.
package defaults

// TestFraction is the fraction of the data that a job with "model: auto" holds out for testing.
const TestFraction = 0.2

// ValidationFraction is the fraction of the training data that a job holds out if it needs a validation set.
const ValidationFraction = 0.1

// WideColumns is the threshold for a wide table: a table is wide if it has at least this many numeric columns, or this
// many categorical columns.
const WideColumns = 100

// MinSpeed and MaxSpeed are the limits for the relative worker speeds in the job field scale.speeds.
const MinSpeed, MaxSpeed = 0.001, 1000
