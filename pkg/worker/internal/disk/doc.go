// Package disk owns the data directory of a worker, and moves files between it and the coordinators, other
// workers and S3. It knows nothing of training.
//
//	checkpoints/JOB/…        see pkg/checkpoint
//	models/JOB.safetensors   models of jobs that this worker finished; see also copySuffix
//	models/JOB.receipt       the record of that job, and
//	memos                    more that the cluster gets back if it goes back in time
//	shards/                  the shards that this worker has fetched, see internal/storage/shardcache
//	cache/                   datasets that it had to prepare itself, see internal/storage/datacache
//	sent/                    data that users sent with jobs, see internal/storage/blobstore
//	copied/                  copies of checkpoints that are being fetched
//	incoming                 the state of another worker, while it arrives
//	probe                    overwritten regularly, see machine.DiskWatch
//	lock                     locked by the process that uses the directory
//
// # Invariants
//
//   - One process uses the directory at a time.
//   - It is a cache: what must last is on a quorum of the coordinators. Anybody may delete its folders at any time.
//     They are created again, a deleted checkpoint is no longer offered, and Watch tells which work to repeat.
//   - All caches share one budget, and make room before they grow. Eviction never takes what a job in use needs, or
//     a model that the coordinators may lack; jobfiles.go has the order.
//   - Files and reports are kept for at most maxJobs jobs besides those.
//   - Training never waits for an upload, and a model reaches the coordinators even if the disk fails.
//   - Locks are taken in this order: the budget, outputs.mu, a replicator, the outbox.
package disk
