package cost

import (
	"cmp"
	"math/bits"
)

// Bits returns the average number of bits per gradient element in the all-reduce, given the gradient width (32, 16, 8
// or 4 bits) and the job's number of lanes (batch slices). In the reduce-scatter, which is half of the traffic, a
// quantized sum needs one more bit whenever the number of lanes quadruples. The constants follow from the widths that
// package nn aims for.
func Bits(width, lanes int) float64 {
	if width == 32 {
		return 32
	}
	return float64(min(width, 14)) - 0.3 + float64(float64(bits.Len(uint(lanes-1)))/4)
}

// BucketSize returns the number of elements per all-reduce bucket for a gradient of the given length. It is the largest
// power of two that gives at least eight buckets, clamped to the range from 2^15 to 2^18. Smaller buckets would be
// dominated by latency, and larger ones would overlap too little with the backward pass.
func BucketSize(elements int) int {
	return 1 << (bits.Len(uint(min(max(elements/8, 1<<15), 1<<18))) - 1)
}

// MaxGatherStages is the largest result of GatherStages.
const MaxGatherStages = 8

// GatherStages returns the number of pipeline stages for the all-gather of an optimizer update of the given size in
// bytes. All workers of a job must use the same number.
func GatherStages(bytes float64) int { return int(min(max(bytes/(1<<20), 1), MaxGatherStages)) }

// buckets returns the number of buckets into which the gradient is split. The all-reduce of the last bucket cannot
// overlap with the backward pass.
func (j Job) buckets() float64 {
	elements := cmp.Or(j.Packed, j.Bytes/4, 1)
	return max(elements/float64(BucketSize(int(elements))), 1)
}

const (
	// packSeconds is the time to pack an element, and to unpack one, on one core: see BenchmarkCodec of package bitpack.
	packSeconds = 0.8e-9
	// sumSeconds is the total CPU time per element that a worker sends, including rounding, TLS and system calls. See
	// BenchmarkSumPacked in package allreduce.
	sumSeconds = 5.5e-9
	// On links faster than minStripedRate, package allreduce splits each bucket of at least minStripedLen elements into
	// maxStripes stripes, which separate goroutines process in parallel.
	minStripedRate, minStripedLen, maxStripes = 1e9, 1 << 17, 4
	// Buckets are split into stripes on slower links too, if packing takes more than minPackingFraction of the
	// all-reduce's time.
	minPackingFraction = 0.125
	// goodput is the fraction of an Ethernet link that TCP can use.
	goodput = 0.95
	// handlingSeconds is the CPU time for each byte that a worker sends over a real link. It is the sum of the handling
	// in bench/results/profiles.jsonl and of linkHandling in package bench.
	handlingSeconds = 6.2e-9
	// Quantizing the gradient of a lane keeps at most quantizingThreads threads busy, as the same profiles show.
	quantizingThreads = 4
	// groupBytes is the size of the groups of buckets in which workers all-reduce a large unquantized gradient.
	groupBytes = 8 << 20
)

// quantizing returns the seconds that the busiest of n workers spends on quantizing the gradients of its lanes (batch
// slices).
func (j Job) quantizing(n, threads int) float64 {
	lanes := (j.Lanes + n - 1) / n
	return float64(lanes) * j.Packed * packSeconds / float64(min(max(threads, 1), quantizingThreads))
}

// handling returns the seconds by which the CPU time of the gradient's all-reduce delays each of n workers.
func (j Job) handling(n, threads int) float64 {
	all := float64(j.Bytes*handlingSeconds) + float64(j.Packed*packSeconds)
	return 2 * all * float64(n-1) / float64(n*max(threads, 1))
}

// stripes returns the number of pieces into which a bucket of bit-packed gradients is split on a fast link, so that
// several threads of a worker can all-reduce it in parallel.
func (j Job) stripes(threads int) float64 {
	if BucketSize(int(j.Packed)) < minStripedLen {
		return 1
	}
	return float64(min(max(threads, 1), maxStripes))
}

// allReduce returns the seconds that n workers with the given thread count need to all-reduce the gradient. Bit-packed
// gradients can use recursive halving at any length. Each participating thread packs its stripe of a bucket, and waits
// for every round of every bucket. On a fast link, the CPU is the bottleneck.
func (j Job) allReduce(n, threads int, link Link) float64 {
	if j.Packed == 0 && link.Refined { // Each group of buckets waits for the latency of all its rounds.
		groups := max(j.Bytes/groupBytes, 1)
		return float64(groups * link.allReduce(n, j.Bytes/groups))
	}
	if j.Packed == 0 {
		return link.allReduce(n, j.Bytes)
	}
	seconds, messages := float64(j.Packed*packSeconds), 0.0
	if link.BitsPerSecond > 0 {
		sending := 8 * j.Bytes / (goodput * link.BitsPerSecond)
		packs := seconds > minPackingFraction*(seconds+sending)
		if link.BitsPerSecond > minStripedRate || packs {
			seconds = max(seconds/j.stripes(threads)+sending, j.Packed*sumSeconds/j.stripes(threads))
		} else {
			seconds += sending
		}
		messages = float64(j.buckets() * float64(2*bits.Len(uint(n-1))))
	}
	return 2*seconds*float64(n-1)/float64(n) + float64(messages*messageSeconds) + j.transfer(n, link, 0)
}
