// Package shard describes datasets, and decides which records each training step uses. A [Manifest] describes how one
// split of a dataset is stored and encoded. A [Sampler] chooses the records of each step, and [AssignLanes] divides the
// work among the workers.
//
// The choice of records does not depend on the number of workers, which is one of the reasons why training is
// bit-identical on any cluster. The package is pure: it uses no clock, no goroutine and no file.
//
// # Terms
//
//	record    one example; records are numbered 0 to N-1 in the order of the shards
//	shard     consecutive records that are stored, fetched and checksummed together
//	lane      one of V fixed slices of every global batch; each worker computes some lanes
//	stream    the N records of one epoch, shard after shard in that epoch's shard order
//	piece     the part of the stream that one lane uses in an epoch
//	window    a part of a piece within which records are shuffled
//	position  a number p with 0 <= p < N, which stands for the p-th use of a record in an epoch
//	cursor    the pair (epoch, step), which records how far training has come
//
// # How records are sampled
//
// With a global batch of B records, step s of an epoch covers the positions [sB, min((s+1)B, N)). Every step therefore
// has B records, except the last step, which has the rest. Position p belongs to lane p mod V, and is use number p div
// V of that lane. So lane v uses ceil((N-v)/V) records per epoch. The record counts of two lanes differ by at most one,
// both per epoch and per step.
//
// Shuffling has two levels. First, each epoch permutes the order of the shards, which determines the stream. The stream
// is cut into V pieces of exactly the lengths above. Second, each piece is cut into windows of Manifest.Window records,
// and the records within each window are permuted.
//
//	stream    | shard 4 | shard 0 | shard 3 | shard 1 | shard 2 |
//	pieces    |   lane 0    |   lane 1   |   lane 2   |  lane 3 |
//	windows   | w0 | w1 | w2| w0 | w1 |w2| …
//
// All permutations come from a counter-based random number generator, so the records of (epoch, step, lane) depend only
// on (manifest, seed, V, B). The cursor is the only state. Every record is used exactly once per epoch, whichever
// worker computes the lane.
//
// A window mixes only records that are close together in the stream. To make the order of the input files irrelevant, a
// large training split is preshuffled: its records are permuted once, before they are cut into shards. Every window is
// then a random sample of the split.
//
// # Variants
//
// With [Sampler.KeepLanes], every epoch reuses the stream of the first epoch. Later epochs permute the order of each
// lane's windows instead of the order of the shards.
//
// [Sampler.SetEpochs] can turn shuffling off, so that position p is record p, and can omit a short last step. It can
// also divide the manifest into several consecutive parts of equal size, called draws. The N records of an epoch are
// then those of one draw.
//
// [ForRecords] needs no manifest, only the number of records. It is meant for programs that read the records
// themselves.
//
// # Cost
//
// The n records of one lane in one step cost O(n log shards) once their window has been permuted. Permuting a window of
// w records costs w blocks of the Philox generator (about 20 ns each) and 4w bytes.
package shard
