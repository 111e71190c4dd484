// Package shard describes datasets and decides who uses which record when. It is pure:
// it uses no clock, no goroutine and no file.
//
// # Terms
//
//	record   one example; records are numbered 0 to N-1 in the order of the shards
//	shard    a run of records that is read and checksummed together
//	stream   the N records of one epoch, shard after shard in the order of that epoch
//	lane     one of V fixed slices of every global batch
//	piece    the part of the stream that one lane uses in an epoch
//	window   a run of a piece within which records are shuffled
//	position p, 0 <= p < N: the p-th use of a record in an epoch
//
// # How records are dealt
//
// Step s of an epoch covers positions [sB, min((s+1)B, N)) for a global batch of B
// records. Position p belongs to lane p mod V and is use p div V of that lane. So lane v
// uses ceil((N-v)/V) records per epoch. The numbers of records of two lanes differ by at
// most one, both per epoch and per step. Every step has B records except the last, which
// has the rest.
//
// The order of the shards is permuted anew in each epoch, which determines the stream.
// The stream is cut into V pieces of exactly the lengths above, each piece into windows
// of Manifest.Window records, and each window is permuted. All permutations come from the
// counter-based generator, so the records of (epoch, step, lane) depend only on
// (manifest, seed, V, B). The cursor is the only state, and every record is used exactly
// once per epoch, whichever worker has the lane. With KeepLanes, every epoch has the stream of the first,
// and later epochs permute the order of each lane's windows instead.
//
//	stream    | shard 4 | shard 0 | shard 3 | shard 1 | shard 2 |
//	pieces    |   lane 0    |   lane 1   |   lane 2   |  lane 3 |
//	windows   | w0 | w1 | w2| w0 | w1 |w2| …
//
// A window mixes only neighbors. So that the order of the files does not matter, a large training split is
// preshuffled: its records are permuted once, before they are cut into shards. Every window is then a random sample.
//
// ForRecords needs only the number of records, for a program that reads them itself.
//
// SetEpochs can make position p record p, and omit a short last step. With several draws, the N records
// of an epoch are one of several consecutive parts of the manifest, its draw.
//
// # Cost
//
// A micro-batch of n records costs O(n log shards) once its window is known. A window of
// w records costs w Philox blocks (about 20 ns each) and 4w bytes.
package shard
