// Package allreduce sums a vector over the ranks of one ring of workers.
//
// # Terms
//
//	rank        a position in the ring, 0 <= rank < size; rank r sends to r+1 (mod size)
//	right, left the neighbour a rank sends to, the one it receives from
//	chunk       the 1/size part of a block that one rank finishes adding up
//	round       one hop: every rank sends one chunk and receives one
//	segment     the piece of a chunk in one message
//	block       the part of a vector that is cut into chunks at once; a long vector is
//	            several blocks, which follow each other round the ring without a pause
//	operation   one Sum or Gather; every rank of a generation does the same ones in the same order
//	generation  one fixed set of ring members; a segment of another one is refused
//
// # Algorithm
//
// Reduce-scatter, then all-gather, of size-1 rounds each ([Plan] is the whole
// of it, as data). In round k rank r sends chunk r-k and receives chunk r-k-1
// (mod size). In the first size-1 rounds what arrives is added to what the rank
// holds; after them rank r has the whole sum of chunk r+1. In the others what
// arrives replaces what the rank holds.
//
// What a rank receives in one round is what it sends in the next, so a chunk
// goes in segments, and a segment goes on as soon as it is added: the addition
// of one runs while the next ones travel. Segments are numbered t = 0, 1, 2 …
// through all rounds of all blocks. A rank sends the first w, and then segment
// t+w when it has received segment t, w being the segments of a chunk, at most
// Options.Window. Blocks are there to keep w small: what is sent on was added a
// moment ago and is still in the caches.
//
// Nobody can be stuck for ever on links that hold w segments: to be blocked in
// sending, a rank must have received more segments than its right neighbour
// has, and that can not be so all the way round.
//
// Every chunk is added up once, in one order, and then copied: all ranks end
// with bit-identical results, for float32 too.
//
// # Cost
//
// A rank sends 2*(size-1)/size * 4n bytes for n numbers, whatever the size of
// the ring, in 2*(size-1) rounds.
//
// Short vectors of integers can use recursive halving: in 2*log2(size) rounds, with as many
// bytes, over further links between the ranks (shortcuts.go). The ranks measure whether that is
// faster. Up to 8 KiB they always use recursive doubling instead (doubling.go): whole vectors take the same links,
// in log2(size) rounds. Eight ranks then wait for 3 rounds instead of the ring's 14.
//
// Vectors of integers above 2 MiB can go in four stripes at once, each over connections of its
// own (stripes.go), where one connection does not fill a link. The ranks measure that too.
//
// # Packed sums
//
// [Ring.SumPacked] sends small integers in as few bits as they need (packed.go). The reduce-scatter is
// lossless, so a sum of k independent terms takes about log2(k)/2 bits more than one term. The finished
// sums are rounded once, to a fixed width for the all-gather. Vectors of any length can use halving, in
// which most of the partial sums that travel have few terms. [Ring.SumPackedWith] adds words that stay exact to the
// same messages.
//
// A packed vector travels in waves of up to four segments, each of which goes on as soon as it has arrived. The
// reduce-scatter of a wave shares the links with the all-gather of the one before, which with
// [Ring.StartPacked] may belong to the previous vector. In halving, the long messages of one wave then cover the
// latency of the other's short ones:
//
//	wave 0   8 4 2 1 1 2 4 8                   chunks in each round, for 16 ranks
//	wave 1           8 4 2 1 1 2 4 8
//	wave 2                   8 4 2 1 1 2 4 8
//
// One goroutine packs and sends about 2 Gbit/s of int8, and less of int4. After [Ring.AllowPackedStripes], ranks that exceed
// 1 Gbit/s or spend an eighth of a sum packing therefore also try long packed vectors in the four stripes, each on a
// goroutine of its own (packed_stripes.go).
//
// # All-gather
//
// [Ring.Gather] runs only the second half of the rounds, on parts that the ranks have computed (gather.go): size-1
// round the ring, or log2(size) over the shortcuts. The ranks measure which is faster.
//
// # Distant ranks
//
// If a round takes 8 ms even without data, 4 to 16 ranks connect each with each at their first packed sum (mesh.go). In
// place of halving, a packed sum then takes two rounds; an all-gather and a sum of up to 8 KiB take one.
//
// # Transport
//
// A [Link] carries segments to the right and from the left. [Hub] and [Conn]
// make links of gRPC streams: the left neighbour calls the right one, and a
// frame is a header and the numbers in little-endian order.
//
// Join calls through package rawgrpc, which writes from the vector and reads into
// it (inplace.go). If both neighbours run on one machine as the same user, they also
// map a region of shared memory (internal/shm): the left one copies a segment into it,
// and the right one adds it in place. The stream then
// only wakes a neighbour that sleeps. A neighbour that speaks through grpc-go, on
// either side, is served as well, for more CPU time.
//
// BenchmarkSum compares shared memory, TCP and TLS.
package allreduce
