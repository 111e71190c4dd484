// Package sim tests whole clusters in one process, under fake time. The coordinators and up to 64 workers run their
// production code, including Raft, gRPC, the all-reduce and file storage, while the tests kill processes and break the
// network. The results are compared with a calm run, which is the same job without faults.
//
// # Schedules
//
// A schedule is a list of faults and their times, generated from a seed. When a test fails, it prints the schedule and
// the command that repeats it:
//
//	go test ./internal/testing/sim -run Simulated -seed 123
//
// To run more schedules:
//
//	make simulate SEEDS=100000
//
// No fault may make a job fail. After the last fault, the job must succeed within a bounded time. Its model must be
// bit-identical to the calm run's, each record must have been used exactly once per epoch, and no goroutine may leak.
// Each kind of fault also has a limit on the number of steps that it may cause to be recomputed.
//
// Most schedules have three coordinators, three to five workers and two short jobs, with overlapping faults on all
// machines. In a third of these schedules, most workers are behind NAT.
//
// Every twentieth schedule has one long job instead. It runs on 3 to 64 workers of unequal speed, with steps and
// transfers that take up to minutes, and often with a memory limit or a burst of joining workers. Its faults hit the
// workers in rounds. After each round, the job must complete a step within a deadline. It may repeat at most one step
// per failed worker, and none for a joining worker.
//
// A seed reproduces the faults, but not the whole run, because Go's scheduler, select and Raft's election timeouts are
// random. If a seed does not fail at once, repeat it with -count 100. make simulate runs one process per core, which is
// faster than go test, where one process uses all cores.
//
// # Operator actions
//
// TestOperator applies random administrative actions to a cluster with TLS. It trains jobs, revokes certificates, backs
// up and restores, adds and removes machines, replaces disks, moves and renames machines, and corrupts files. The
// actions do not overlap with each other or with jobs.
//
// After each action, every model must download with the right hash, unless all promised copies of one of its files were
// destroyed. No coordinator may admit a revoked user or worker. A seed takes two to three seconds of CPU time:
//
//	go test ./internal/testing/sim -run Operator -operators 100
//
// TestReturns, which has the same flag, rolls such a cluster back to an earlier state while clients wait for their
// jobs. It does so by restoring a backup, a copy or a disk snapshot, and by using --forget-others while a majority is
// still working. A job id must never be reused for another job, no revocation or model may be lost, and no finished job
// may be trained again.
//
// # Clients
//
// TestClients tests jobs that call back into their client at the end of each epoch. At random, the client answers,
// sleeps, loses its network, or is killed and restarted. Meanwhile, jobs of all priorities arrive, workers restart, and
// the leader or all coordinators fail. The client must survive these faults, and a restarted client must attach to the
// same job. While the job waits for its client, it must report that and give up its workers. Each callback, and the
// final model, must have the same weights as in the calm run:
//
//	go test ./internal/testing/sim -run TestClients -clients 100
//	go test ./internal/testing/sim -run 'TestClients/seed=37$' -clients 100 -v
//
// TestCalls, which has the same flag, runs two clients that make the same training call. The job is an ordinary one,
// gets its batches from the client, or has a callback. The clients sleep, disappear, are interrupted and return, while
// leaders fail and backups are restored. There must be only one job, and only its owner may end it. A client must be
// notified when another one replaces it. The last client must receive the same model and optimizer state as in the calm
// run.
//
// TestDrawnSubmissions, which also has that flag, lets users with quotas upload into a small blob store concurrently,
// while a leader fails. Some clients disappear or are cancelled while their jobs are being uploaded or prepared. Each
// job must be listed within two seconds, keep its reserved disk space, and succeed once its files have arrived.
// Repeated calls must get their results even if the store is full, and no reservation may be left at the end.
//
// # A year of operation
//
// TestYear runs three coordinators and four workers with TLS for 372 days. Four users submit bursts of jobs and
// hyperparameter searches, amid crashes, certificate renewals, small disks and a blob store that fills up. Between the
// bursts, the cluster is switched off. No model may be lost, no job may wait long, and only the archive of old jobs may
// grow. Archiving starts at about -jobs 1500.
//
// Each job costs a tenth of a second of CPU time. A year with 20,000 jobs is therefore left to TestYear in
// internal/cluster, which runs only the scheduler and the replicated state.
//
// # What is simulated
//
// Package simnet replaces TCP. Bytes arrive in order after a delay, and are retransmitted with exponential backoff
// while a link is cut. A machine's connections share the bandwidth of its link. There is no shared memory, so all ring
// traffic uses this network.
//
// Time comes from testing/synctest, and passes only while all goroutines are blocked. Computation therefore takes no
// time, so the test jobs contain a layer that sleeps instead. Processes are also killed only while all goroutines are
// blocked. The tests of pkg/worker cover kills at every point of a step.
//
// A machine that is switched off keeps data that was written but not synced. A memory limit constrains the estimates of
// the worker and the scheduler, but not real allocations.
//
// Gigabytes of training state would not fit into memory, so data sizes and bandwidths are scaled down together. Chunks,
// frames and probes keep their real size, so below about 50 kB/s a single one can take longer than a timeout.
//
// # Cost
//
// Fake time is not free, because of heartbeats. Half an hour of one worker costs about a second of CPU time.
package sim
