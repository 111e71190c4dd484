// Package allreduce sums a vector across a group of workers that are connected in a ring. Every worker contributes a
// vector of the same length, and every worker ends up with the element-wise sum. Training uses it to add the gradients
// of all workers.
//
// # Terms
//
//	rank        a worker's position in the ring, 0 <= rank < size; rank r sends to r+1 (mod size)
//	right, left the neighbour that a rank sends to, and the neighbour that it receives from
//	block       a part of the vector; a long vector is split into several blocks, which are
//	            pipelined through the ring one after another
//	chunk       a part of a block; a block has one chunk per rank, and one rank computes its final sum
//	segment     the piece of a chunk that travels in one message
//	round       one hop, in which every rank sends one chunk and receives one chunk
//	operation   one sum or all-gather; all ranks run the same operations in the same order
//	generation  one fixed set of ring members; segments from other generations are rejected
//
// # Algorithm
//
// A ring all-reduce consists of a reduce-scatter and an all-gather, which take size-1 rounds each. plan.go lists these
// rounds as data. In round k, rank r sends chunk r-k and receives chunk r-k-1 (mod size). During the reduce-scatter, a
// rank adds the received chunk to its own copy, so that rank r ends up with the complete sum of chunk r+1. During the
// all-gather, the received chunk overwrites the rank's own copy.
//
// The chunk that a rank receives in one round is the chunk that it sends in the next round. To overlap computation with
// communication, chunks are split into segments, and a rank forwards each segment as soon as it has added it. Segments
// are numbered t = 0, 1, 2 … across all rounds of all blocks. Let w be the number of segments in a chunk, which is at
// most Options.Window. A rank first sends w segments, and then sends segment t+w whenever it has received segment t.
// Splitting the vector into blocks keeps w small, so a segment is still in the CPU cache when it is forwarded.
//
// The ring cannot deadlock as long as every link can buffer w segments. A send blocks only if the sender has received
// more segments than its right neighbour, and that cannot be true for every rank of a ring at once.
//
// Each chunk is summed only once and then copied to the other ranks. All ranks therefore get bit-identical results,
// even for float32.
//
// # Cost
//
// For a vector of n numbers, each rank sends 2*(size-1)/size * 4n bytes, which hardly depends on the size of the ring.
// The number of rounds is 2*(size-1), so latency grows with the ring.
//
// To reduce latency, integer vectors of up to 2 MiB can be summed by recursive halving, which sends the same number of
// bytes in 2*log2(size) rounds. Halving needs shortcuts: extra links between the ranks at the distances 2, 4, 8 …
// (shortcuts.go). The ranks time both algorithms and keep the faster one. Vectors of up to 8 KiB always use recursive
// doubling instead, which sends whole vectors over the shortcuts in log2(size) rounds (doubling.go). Eight ranks then
// need 3 rounds instead of the ring's 14.
//
// A single connection cannot always saturate a network link. Integer vectors above 2 MiB can therefore be split into
// four stripes, which are summed in parallel over separate connections (stripes.go). Here too, the ranks measure
// whether that is faster.
//
// # Packed sums
//
// [Ring.SumPacked] sums small integers, such as quantized gradients, and sends them in as few bits as they need
// (packed.go). The reduce-scatter is lossless, so a sum of k independent terms takes about log2(k)/2 bits more than a
// single term. The finished sums are rounded once, to a fixed width, before the all-gather. Packed vectors of any
// length can use halving, in which most of the partial sums that are sent have only a few terms. [Ring.SumPackedWith]
// also sums a second vector, without rounding, in the same messages.
//
// A packed vector is split into waves of up to four segments, and each segment is forwarded as soon as it has arrived.
// The reduce-scatter of a wave overlaps with the all-gather of the previous wave. With [Ring.StartPacked], the previous
// wave may belong to the previous vector. In halving, the long messages of one wave then hide the latency of the other
// wave's short messages:
//
//	wave 0   8 4 2 1 1 2 4 8                   chunks in each round, for 16 ranks
//	wave 1           8 4 2 1 1 2 4 8
//	wave 2                   8 4 2 1 1 2 4 8
//
// One goroutine can pack and send about 2 Gbit/s of int8, and less of int4, so on a fast network the CPU becomes the
// bottleneck. After [Ring.AllowPackedStripes], the ranks also try to sum long packed vectors in four stripes, each on
// its own goroutine (packed_stripes.go). They do so only if a rank sends more than 1 Gbit/s or spends more than an
// eighth of a sum on packing.
//
// # All-gather
//
// [Ring.Gather] runs only the all-gather half of the algorithm, on parts that the ranks have computed separately
// (gather.go). It takes size-1 rounds on the ring, or log2(size) rounds over the shortcuts. The ranks measure which is
// faster.
//
// # High-latency networks
//
// If even a round without data takes 8 ms or more, a ring of 4 to 16 ranks builds a full mesh at its first packed sum:
// every rank connects to every other rank (mesh.go). The mesh replaces halving for packed sums, which then take two
// rounds. An all-gather, or a sum of up to 8 KiB, takes one round.
//
// # Transport
//
// A ringlink.Link sends segments to the right neighbour and receives segments from the left neighbour. [Hub] and [Conn]
// implement links with gRPC streams. Each rank opens a stream to its right neighbour. Each message on the stream is a
// frame: a ringlink.Header followed by the numbers in little-endian order.
//
// [Hub.Join] uses package rawgrpc, which avoids copies by writing directly from the vector and reading directly into it
// (inplace.go). If two neighbours run on the same machine as the same user, they also map a region of shared memory
// (internal/shm). The sender copies each segment into the region, and the receiver adds it from there. The stream then
// serves to wake a sleeping receiver.
//
// BenchmarkSum compares shared memory, TCP and TLS.
package allreduce
