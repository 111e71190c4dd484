// Package disk manages a worker's data directory. It also transfers files between that directory and the coordinators,
// other workers and S3. It contains no training logic.
//
//	checkpoints/JOB/…        checkpoints, see internal/models/checkpoint
//	models/JOB.safetensors   the model of a job that this worker finished; see also copySuffix
//	models/JOB.receipt       the leader's record of that job, in case the cluster loses it
//	memos                    other records that the cluster may lose, see memos.go
//	shards/                  the shards that this worker has fetched, see internal/storage/shardcache
//	cache/                   shards that this worker decoded or prepared itself, see internal/storage/datacache
//	sent/                    data that users uploaded with their jobs, see internal/storage/blobstore
//	copied/                  checkpoints and models that are being downloaded from S3
//	incoming                 another worker's training state, while it is being downloaded
//	probe                    overwritten regularly to detect a hung disk, see machine.DiskWatch
//	last-crash, -log, -job   what the next process reports if this one dies, see postmortem.go in pkg/worker
//	lock                     locked by the process that uses the directory
//
// # Transfers
//
// The workers of a job download its uploaded files, such as weights, in a chain. Each worker reads from the previous
// one while that worker is still receiving the files (chain.go). Shards are fetched from a few other workers first, and
// then from any coordinator (machines.go). Shards of images come from the worker that decoded them. The batches of a
// fed job, which its client streams during training, come from the leader and never touch the disk (feed.go).
//
// Checkpoints are uploaded in the background (replicator.go). A finished model is uploaded to one coordinator, and
// counts as stored once a quorum of the coordinators has it. If most of its weights are frozen, only a delta is stored,
// which holds the differences from the pretrained files (delta.go).
//
// # Invariants
//
//   - Only one process uses the directory at a time.
//   - The directory is only a cache: anything that must last is stored on a quorum of the coordinators.
//     Its folders may be deleted at any time. They are then created again, a deleted checkpoint is no
//     longer offered, and Watch reports the deletion so that failed work can be repeated.
//   - All caches share one size budget, and evict files before they grow. Eviction never removes a file
//     that a running job needs, or a model that the coordinators may lack. jobfiles.go lists the priorities.
//   - Apart from those protected files, files and reports are kept for at most maxJobs jobs.
//   - Training never waits for an upload, and a model reaches the coordinators even if the disk fails.
//   - Locks are acquired in this order: the budget, outputs.mu, a replicator, the outbox.
package disk
