// Package tune runs hyperparameter searches.
//
// # Terms
//
//	field     a hyperparameter: a field of the job file with the values that it may take
//	trial     one training with chosen values
//	baseline  the training of the job file as it is; it wins if no trial is as good
//	rung      an epoch after which bad trials stop
//	study     a search with its trials
//
// The result of a trial is the metric of the model that its job delivers, not that of its best
// epoch. Lower is better throughout this package.
//
// # Sampling
//
// Grid search takes all combinations, random search draws them. Bayesian search spreads the first
// trials evenly over the space and fits a Gaussian process to their results; each further trial
// maximizes the expected improvement. No combination is trained twice, and a search ends when none
// is left.
//
// # Successive halving
//
// At a rung a trial stops unless its best epoch so far is in the top third of the earlier trials
// that got there, as in ASHA.
//
// # Reproducibility
//
// Trial i depends on the seed and, in Bayesian search, on the results of the trials up to
// i-parallel. Whether it stops depends on the trials before it. Training is deterministic, so a
// search is too, however many workers it has and however long each trial takes.
//
// # Where a study runs
//
// Study.Do stores a study in a file, for lockstep tune on one machine. The leader of a cluster
// calls Study.Continue with the trials that Raft has recorded.
package tune
