// Package edition numbers the ways in which jobs are computed. The edition belongs to the job, as the go line
// belongs to a module: a resolved job gives the same model file in every program that knows its edition.
package edition

const (
	// First is the oldest edition that this program computes, and the edition of a resolved job that names none.
	First = 9
	// Newest is the newest edition that this program computes.
	Newest = 9
)
