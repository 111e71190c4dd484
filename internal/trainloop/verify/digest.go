package verify

import (
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// pass holds what a rank contributes to the ring while it does the work of one rank.
type pass struct {
	digest uint64
	parts  [][]int32 // that the ring replaces by its results
	sent   uint32    // the checksum of this rank's contribution to them
}

// exchanges holds the sums in the middle of the work, such as those of batch_norm. They would spread one rank's error to
// all digests. So only the first pass really sums, and later ones replay its results: all passes have the same inputs.
// If their contributions and the checksums agree, the results were right.
type exchanges struct {
	replays        bool
	recorded       []int32 // the results in the first pass
	replayed       int
	sent, received uint32 // checksums before and after the sums
}

// endPass returns the digest of a pass.
func (v *Verifier) endPass() uint64 {
	digest := v.pass.digest
	v.pass, v.exchanges.replays, v.exchanges.replayed = pass{}, true, 0
	return digest
}

// Sharing returns the function for nn.Trainer.ShareWith, given one that sums words over the ranks.
func (v *Verifier) Sharing(sum func(words []int32) error) func(words []int32) error {
	return func(words []int32) error {
		if !v.open {
			return sum(words)
		}
		v.Hash(words)
		e := &v.exchanges
		if e.replays {
			e.replayed += copy(words, e.recorded[e.replayed:])
			return nil
		}
		e.sent += checksum(words)
		err := sum(words)
		e.received += checksum(words)
		e.recorded = append(e.recorded, words...)
		return err
	}
}

// Bucket notes a part of the gradient, before its all-reduce.
func (v *Verifier) Bucket(b *nn.Bucket) {
	if !v.open {
		return
	}
	v.contribute(b.Int, b.Int)
	for _, f := range b.Float {
		v.pass.digest = mix(v.pass.digest, uint64(math.Float32bits(f)))
	}
}

// Stats notes the last words of a pass, before their all-reduce. All passes that are not finite get the same digest,
// because healthy machines differ in the bits of NaN.
func (v *Verifier) Stats(words []int32, finite bool) {
	if v.contribute(words, words); !finite {
		v.pass.digest = 0
	}
}

// Gathered notes the parts of an all-gather, of which this rank has computed one.
func (v *Verifier) Gathered(parts [][]int32, own int) { v.contribute(parts[own], parts...) }

// contribute notes words that go into the ring, and the memory in which its results arrive.
func (v *Verifier) contribute(words []int32, results ...[]int32) {
	if v.open {
		v.Hash(words)
		v.pass.parts, v.pass.sent = append(v.pass.parts, results...), v.pass.sent+checksum(words)
	}
}

// Hash adds words to the digest of the pass.
func (v *Verifier) Hash(words []int32) {
	h := v.pass.digest
	for ; len(words) > 1; words = words[2:] {
		h = mix(h, uint64(uint32(words[0]))|uint64(words[1])<<32)
	}
	for _, w := range words {
		h = mix(h, uint64(w))
	}
	v.pass.digest = h
}

// checksums returns the checksum of this rank's contributions to all sums, and that of their results.
func (v *Verifier) checksums() (sent, received uint32) {
	for _, part := range v.pass.parts {
		received += checksum(part)
	}
	return v.exchanges.sent + v.pass.sent, v.exchanges.received + received
}

// checksum is linear: that of a sum of vectors is the sum of theirs. Every weight is odd, so any
// change of a single word changes it.
func checksum(words []int32) (sum uint32) {
	for i, w := range words {
		sum += uint32(w) * uint32(2*i+1)
	}
	return sum
}

// mix is one round of a multiplicative hash. For each w it is a bijection of h, so a single
// difference cannot vanish.
func mix(h, w uint64) uint64 {
	return bits.RotateLeft64((h^w)*0x9E3779B97F4A7C15, 29)
}
