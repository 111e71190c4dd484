// Package e2e contains the end-to-end tests of whole clusters. They build the real programs, run them as separate
// processes that communicate over loopback, and kill them with kill -9.
//
// Most tests declare a tier (see package tier). LOCKSTEP_TIER=ci runs the core tests, and LOCKSTEP_TIER=all runs every
// test. A test that injects a fault follows a worker's audit log to choose the moment. It fails if the fault came too
// late to affect the job.
//
// Tests spend much of their time starting clusters and waiting, so most of them run in parallel. The exceptions are
// tests that are sensitive to load, such as those that time a fault or expect a straggler to be detected. These run
// first, one at a time.
//
// The tests that train the examples on their real datasets run only if LOCKSTEP_E2E_DATA is set to a directory with
// those datasets. All other tests generate their data.
package e2e
