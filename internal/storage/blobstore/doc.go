// Package blobstore is the content-addressed blob store for uploads, shards, checkpoints and models.
//
// # Terms
//
//   - A file is identified by the SHA-256 of its content.
//   - A list maps the paths of a job's files, as they were on the machine that sent them, to their
//     hashes and sizes. The list is stored as a file too, so one SHA-256 identifies all data of a job.
//   - A list id has the form "sha256:HASH:LENGTH". It serves as the data root of a job whose data were
//     uploaded. The shards of a prepared dataset also have a list, whose id is "shards:HASH:LENGTH".
//   - A named dataset is a list whose root is derived from the dataset's name. The coordinators
//     register the ids of these lists (see internal/cluster).
//   - A store keeps files in a directory, up to a size limit.
//   - A part is a file that has only partly arrived.
//
// # How files travel
//
//	lockstep submit --Missing, Send--> any coordinator <--Fetch-- the leader, to check the job
//	                                                   <--Fetch-- the others, to keep a copy
//	                                                   <--Fetch-- workers --Fetch--> workers
//
// A sender first announces its files with the Missing RPC, which reserves space for them. It then sends the bytes that
// the receiver lacks. An interrupted transfer resumes where it stopped, even after a restart.
//
// Workers fetch only weights and tokenizers from an upload. The training data reach them as shards, which the leader
// adds with [Store.PutShards] and package shardcache fetches. The workers of a job forward large files to each other
// while the files are still arriving (see follow.go). Each worker requests the remaining files in its own random order,
// so that workers soon have different files and can fetch from each other.
//
// Package client sends the list as a file. Other clients enumerate their files in an Upload message or in a JSON file
// ([Store.Expand]), and the leader builds the list ([Store.PutList]). Workers send checkpoints and models as single
// files, without a list.
//
// # Integrity and access
//
// A file is verified and synced before it is renamed to its hash. It is verified again whenever it is used, but not
// when it is merely looked up. For a large file this later check uses a CRC-32C that was recorded together with the
// SHA-256, which is much faster (see package digest). A damaged file is deleted, and is then fetched like any other
// missing file.
//
// Knowing a file's hash does not entitle a user to the file. The user must have sent its content once (see
// [Server.Sender] and [Store.NotSentBy]).
//
// # Disk space
//
// Before new files arrive, a store evicts the least recently used files until the new ones fit both its limit and the
// disk. It never evicts these files:
//
//   - pinned files, which are protected across restarts ([Store.Pin]);
//   - held files, which this process protects temporarily ([Store.Hold]);
//   - the files of admitted uploads, for which space was reserved in advance ([Store.Admit]);
//   - the files of named datasets and of jobs in use.
//
// While a job reads its data, its files are hard-linked into a directory that stands in for the root directory of the
// sender's machine (see [Tree] and internal/storage/pathscope).
package blobstore
