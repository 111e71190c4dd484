// Package e2e tests whole clusters: the programs as users build them, run as separate
// processes that talk over loopback and are killed with kill -9.
//
// Most tests name their tier (see package tier): LOCKSTEP_TIER=ci runs the core, and all runs every test.
// Tests with faults read a worker's audit to decide when to cause one, and
// fail if the fault came too late to affect the job.
//
// Much of a test's time goes into starting clusters and waiting, so tests run in parallel unless load could
// change their course: those that expect a fault to come in time or a slow worker to be found run first, alone.
//
// Tests that train the examples on their own data run when LOCKSTEP_E2E_DATA names a
// directory that contains them. The others generate data.
package e2e
