// Package cluster holds the state that the coordinators replicate through Raft, and the rules that change it. The state
// consists of the jobs with their workers and progress, hyperparameter searches, named datasets, and the records of who
// may use the cluster.
//
// The package has two entry points. [State.Apply] applies one entry of the Raft log to the state. [Plan] is the
// scheduler: it looks at the state and at the live workers, and returns the operations that the leader should propose
// next. Package coordinator runs Raft and does all I/O.
//
// # Terms
//
//	operation    one change of the state, such as Submit or Start
//	command      one log entry: an operation, with the time and the node that proposed it
//	view         what the leader knows but does not replicate, such as which workers are alive
//	decision     an operation that Plan proposes, together with its reason
//	lane         one of a job's fixed slices of every global batch
//	generation   one fixed set of workers that train a job, with their lanes; numbered from 1
//	member       a worker in a generation; the members form a ring for the all-reduce
//	incarnation  the id of a worker's process, which changes when the worker restarts
//	cursor       the pair (epoch, step), which records how far a job has come
//	edition      the version of the numerics with which a job trains
//	submission   a job whose data are still being uploaded or checked
//	call         a user's request to train a job and to receive its result
//	client       the program that made a call
//
// # Operations
//
//	submitting    PutSubmission, EndSubmission, Submit
//	user actions  Cancel, Resume, Delete
//	clients       Attach, RestoreLease, Collect, SeekFeed, AppendFeed
//	scheduling    Start, Hold, Invite, Preempt, Vacate, Calibrate, Rewind, Reclaim
//	reports       Progress, Saved, Broken, Done, Fail, Mismatch, Note
//	storage       Stored, Lost, MoveTexts, Archive, Pass
//	datasets      AddData, RemoveData
//	searches      StartSearch, RecordTrial, EndSearch
//	access        PutToken, UseToken, PutIdentity, Revoke
//	the cluster   SetID, Restrict, Drain, Upgrade, Reconcile
//	old logs      Verdict
//
// # The life of a job
//
//	uploading ---> preparing
//	                   |
//	  +---- Submit ----+
//	  v       Start            Done
//	queued ---------> running ------> succeeded
//	  ^ ^              |   ^ \  Fail
//	  | |        Hold, |   |  ------> failed ---+
//	  | |      Preempt v   | Start              | Resume
//	  | |             waiting                   |
//	  | +---------------------------------------+
//	  +--- Resume --- cancelled <--- Cancel (from queued, running and waiting)
//
// A job begins as a [Submission], which is uploading while its files arrive, and preparing while the leader checks and
// encodes its data. Once a quorum of the coordinators has the encoded shards, [Submit] queues the job with the id of
// their list.
//
// When enough workers are free, Plan decides to [Start] a generation: the members in rank order, each with its lanes.
// Plan determines which workers a job may have. Package internal/perf/placement estimates which of those make the job
// fastest, and changes a ring only if the remaining steps repay the cost of the change.
//
// While the job trains, the log records decisions, cursors, the results of epochs and the checksums of checkpoints. It
// never holds tensors or the metrics of single steps.
//
// The next generation starts when a member is lost, joins, moves to another job or breaks the ring. A new worker is
// first invited ([Invite]), and joins once it has prepared the job. If the old ring is intact, its members first finish
// their step. A job that must give up all of its members is suspended: the members save a checkpoint ([Preempt]), and
// then become free ([Vacate]).
//
// A supervised job waits after each epoch, and after the steps that its call specifies, until its client continues or
// stops it. If the client takes long, the job yields its workers to other jobs (see clients.go).
//
// After the last step, [Stored] records that a quorum of the coordinators has the model, and [Done] records its hash:
// the job has succeeded. After [MaxEnded] later jobs have succeeded, the job is archived ([Archive]). The state then
// keeps only a few kilobytes of it, the model stays, and the leader's loops no longer read the job.
//
// # Calls
//
// A call outlasts its client. If a user repeats a call whose client is gone, the new client attaches to the existing
// job ([Attach]) instead of queueing another one. The leader decides whether two calls are the same, and whether a
// client is still there; see pkg/coordinator/internal/calls.
//
// Each client gets a higher lease than the one before it. The lease is a fencing token in the replicated state: the
// client with the highest lease owns the call, and the others can only watch (see [Call]). The call ends when its owner
// has collected the model and the optimizer's state ([Collect]). The coordinators keep both files in their blob stores
// in the same way.
//
// Programs learn what a job is waiting for from its typed [Cause]. Job.Reason is only for people. Logs of version 5 and
// older have no Cause, so one frozen function derives it from their reasons (see cause_old.go).
//
// # Going back in time
//
// The state goes back in time when the cluster is restored from a backup, starts from a copy of a data directory, or
// continues after --forget-others. Backups, workers and former coordinators may then remember things that the state has
// lost. The operation [Reconcile] merges them back in.
//
// # Invariants
//
//   - A worker is reserved for at most one job, either by an invitation or as a member of a running or waiting job.
//   - Each generation has a higher number than the one before. Reports from any generation but the current one are
//     rejected with ErrStale.
//   - Every lane of a running job belongs to exactly one member, and every member owns at least one lane.
//   - Job.Cursor and the epochs that Job.History covers go back only in a rollback (see Mismatch). Job.Reached also
//     goes back when a job continues from an older checkpoint.
//   - Memory is bounded. A job keeps its last 200 events and its last 5 checkpoints. Older jobs are archived or
//     deleted (see retention.go), and new jobs are rejected once there are MaxJobs.
//   - After the state has gone back in time, ids stay unique, and merging never undoes a revocation or a job's
//     success (see reconcile.go).
//   - The log and the snapshots hold nothing that any coordinator of the cluster cannot read (see logversion.go).
//   - The model of a job that has succeeded is deleted only by a user or by View.KeepFor, unless the job is a trial
//     that lost its search.
//
// # Purity and cost
//
// Nothing in this package reads a clock, starts a goroutine or does I/O. State.Apply is a function of the state and the
// command, so replicas that apply the same log produce byte-identical snapshots. Plan is a function of the state and
// the view.
//
// Apply costs O(members + checkpoints + epochs) of one job, and O(jobs that are not archived) for Submit. Plan sorts
// those jobs and the workers. The time that it then spends on each job depends on the size of that job.
package cluster
