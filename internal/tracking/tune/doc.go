// Package tune searches for the settings of a job that give the best model.
//
// # Terms
//
//	field   a field of the job file with the values that it may take
//	trial   one training with chosen values
//	rung    an epoch after which bad trials stop
//	study   a search with its trials, kept in a file
//
// # Choosing values
//
// Grid takes all combinations, random draws them. Bayes draws the first trials evenly over
// the space and fits a Gaussian process to their results; each further trial is where the
// process expects the largest improvement on the best one.
//
// # Stopping bad trials
//
// At a rung a trial stops unless it is among the best third of the trials before it that got
// there (successive halving, as ASHA does it).
//
// # The same search again
//
// Trial i depends on the seed and on the results of the trials up to i-parallel, and whether
// it stops on the trials before it. Results of a job are the same on every cluster, so a
// search is, too, however long each trial takes.
package tune
