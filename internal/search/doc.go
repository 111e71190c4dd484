// Package search runs hyperparameter searches. A [Job] checks that a search is valid for a job file, and creates the job
// of each trial. A [Study] chooses and ranks the trials. `lockstep tune` and the coordinators use both, so that a search
// behaves the same on one machine and on a cluster.
//
// # Terms
//
//	field     a hyperparameter: a field of the job file with the values that it may take
//	place     a value's position in its field's list or range, normalized to the interval from 0 to 1
//	trial     one training with chosen values
//	baseline  the training of the unchanged job file; it wins if no trial is as good
//	rung      an epoch after which bad trials are stopped
//	study     a search with its trials
//
// The result of a trial is the metric of the model that its job delivers, which need not be the metric of its best
// epoch. Lower is better throughout this package.
//
// # Sampling
//
// Grid search tries all combinations, and random search samples them. Bayesian search spreads the first trials evenly
// over the space and fits a Gaussian process to their results. Each further trial then maximizes the expected
// improvement. No combination is trained twice, and a search ends when none is left.
//
// # Successive halving
//
// As in ASHA, a trial is stopped at a rung unless its best epoch so far is in the top third of the earlier trials that
// reached that rung.
//
// # Reproducibility
//
// The settings of trial i depend on the seed and, in Bayesian search, on the results of the trials up to number i -
// Study.Parallel. Whether the trial is stopped depends only on the trials before it. Training is deterministic, so a
// search is too, however many workers it has and however long each trial takes.
//
// # Where a study runs
//
// For lockstep tune on one machine, Study.Do stores the study in a file. On a cluster, the leader runs the study. It
// commits each trial's settings and result through Raft, and queues the trial as an ordinary job. A new leader calls
// Study.Continue with the trials that Raft has recorded. All trials get the same version of the job defaults as the
// baseline.
package search
