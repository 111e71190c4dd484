package cost

import (
	"cmp"
	"math/bits"
)

// Bits returns how many bits an element of a gradient takes in the ring, on average, in a job with some lanes
// whose gradients have a width of 32, 16, 8 or 4. In the reduce-scatter, which is half of the traffic, a quantized sum
// takes one more bit for four times the lanes. The constants follow from the widths that package nn aims at.
func Bits(width, lanes int) float64 {
	if width == 32 {
		return 32
	}
	return float64(min(width, 14)) - 0.3 + float64(float64(bits.Len(uint(lanes-1)))/4)
}

// BucketSize returns the number of elements in a bucket of a gradient of integers: the largest power of two that
// gives eight buckets. Below 2^15 a sum is mostly latency, and above 2^18 too much would wait for the backward pass.
func BucketSize(elements int) int {
	return 1 << (bits.Len(uint(min(max(elements/8, 1<<15), 1<<18))) - 1)
}

// MaxGatherStages is the largest result of GatherStages.
const MaxGatherStages = 8

// GatherStages returns the number of stages in which ranks may all-gather an update of some bytes. All ranks of a ring must agree on it.
func GatherStages(bytes float64) int { return int(min(max(bytes/(1<<20), 1), MaxGatherStages)) }

// buckets returns the number of buckets of the gradient. The all-reduce of the last cannot overlap with the backward pass.
func (j Job) buckets() float64 {
	elements := cmp.Or(j.Packed, j.Bytes/4, 1)
	return max(elements/float64(BucketSize(int(elements))), 1)
}

const (
	// packSeconds is the time to pack an element, and to unpack one, on one core: see BenchmarkCodec of package bitpack.
	packSeconds = 0.8e-9
	// sumSeconds is all that one core does for each element that it sends, with rounding, TLS and system calls: see BenchmarkSumPacked of package allreduce.
	sumSeconds = 5.5e-9
	// On links above minStripedRate, package allreduce divides buckets from minStripedLen on into maxStripes, each with a goroutine.
	minStripedRate, minStripedLen, maxStripes = 1e9, 1 << 17, 4
	// It does so on slower links too, if packing takes minPackingFraction of the time.
	minPackingFraction = 0.125
	// goodput is the fraction of an Ethernet link that TCP can use.
	goodput = 0.95
)

// stripes returns how many of a worker's threads sum packed buckets on a fast link.
func (j Job) stripes(threads int) float64 {
	if BucketSize(int(j.Packed)) < minStripedLen {
		return 1
	}
	return float64(min(max(threads, 1), maxStripes))
}

// allReduce returns the seconds in which n workers with some threads sum the gradient. Packed vectors of any length can
// use halving. Each stripe packs its part, and waits for each round of each bucket. On a fast link its core is the limit.
func (j Job) allReduce(n, threads int, link Link) float64 {
	if j.Packed == 0 {
		return link.allReduce(n, j.Bytes)
	}
	seconds, messages := float64(j.Packed*packSeconds), 0.0
	if link.BitsPerSecond > 0 {
		sending := 8 * j.Bytes / (goodput * link.BitsPerSecond)
		packs := seconds > minPackingFraction*(seconds+sending) && !link.AsRelease09
		if (link.BitsPerSecond > minStripedRate || packs) && !link.IgnoreStripes {
			seconds = max(seconds/j.stripes(threads)+sending, j.Packed*sumSeconds/j.stripes(threads))
		} else {
			seconds += sending
		}
		messages = float64(j.buckets() * float64(2*bits.Len(uint(n-1))))
	}
	return 2*seconds*float64(n-1)/float64(n) + float64(messages*messageSeconds) + j.transfer(n, link, 0)
}
