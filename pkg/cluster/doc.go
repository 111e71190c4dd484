// Package cluster holds the state that the coordinators replicate through Raft
// (the jobs, their workers and progress, and hyperparameter searches) and the rules that change it.
//
// # Terms
//
//	command     an operation with the time and the node that proposed it; one entry of the replicated log
//	operation   one change of the state: Submit, Start, Hold, Progress, Saved, Broken, Done, Fail, Cancel, Resume, Note,
//	            Delete, AddData, RemoveData, Restrict, Verdict, Pass, Stored, Lost, Rewind, Reclaim, Mismatch,
//	            StartSearch, RecordTrial, EndSearch, Invite, Calibrate, Preempt, Vacate, Drain, Archive, Reconcile, Upgrade
//	generation  one fixed set of members with their lanes, numbered from 1
//	view        what the leader knows but does not replicate: which workers are alive and what they hold
//	decision    an operation that Plan proposes, with its reason
//
// # A job's phases
//
//	          Start            Done
//	queued ---------> running ------> succeeded
//	  ^ ^              |   ^ \  Fail
//	  | |        Hold, |   |  ------> failed ---+
//	  | |      Preempt v   | Start              | Resume
//	  | |             waiting                   |
//	  | +---------------------------------------+
//	  +--- Resume --- cancelled <--- Cancel (from queued, running and waiting)
//
// # Invariants
//
//   - A worker is reserved for at most one job: as a member while that runs or waits, or by an invitation.
//   - Each generation's number is higher than the last; a report from any but the current one is refused (ErrStale).
//   - Every lane of a running job belongs to exactly one member; every member owns at least one lane.
//   - Cursor (the highest reported) and the epochs that History covers go back only in a rollback (see Mismatch).
//     Reached also goes back when a job continues from an older state.
//   - Memory is bounded: a job keeps its last 200 events and its last 5 checkpoints. Older jobs are archived or
//     deleted (see retain), and above MaxJobs new ones are refused.
//   - After the state has gone back in time, ids stay unique, and revocations and successes only add up (reconcile.go).
//   - The log and the snapshots hold nothing that a coordinator of the cluster cannot read (logversion.go).
//   - Only a user or View.KeepFor deletes the model of a job that has succeeded, unless that is a trial that lost its search.
//
// Which of the workers that a job may have make it fastest is decided by internal/perf/placement.
//
// # Purity
//
// Nothing here reads a clock, starts a goroutine or does I/O. State.Apply is a
// function of the state and the command: replicas that apply the same log are
// equal, byte for byte in Snapshot. Plan is a function of the state and the view.
// Apply costs O(members + checkpoints + epochs) of one job, and O(recent jobs) for Submit. Plan sorts
// the recent jobs and the workers, and then spends on each job what depends on its own size.
package cluster
