package worker

import (
	"context"
	"math"

	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// tap sits between a learner and the ring. While it is open, it hashes everything that this rank
// contributes to a step.
//
// Layers such as batch_norm sum over the ranks in the middle of a step, which would spread one
// rank's error to all digests. So only the first pass really sums, and later ones replay its
// results: all passes have the same inputs. If their contributions and the checksums agree, the results were right.
type tap struct {
	overlap.Learner
	sum func(words []int32) error

	opened, replays bool
	recorded        []int32 // the results of the sums in the first pass
	replayed        int
	shared          struct{ sent, received uint32 } // checksums before and after those sums

	digest uint64
	parts  [][]int32 // of the all-reduce
	sent   uint32    // their checksum before it
}

// tappedRing leaves packed sums exact while a tap is open, because only then do their checksums add
// up. The learner rounds them itself, with the same result.
type tappedRing struct {
	ring
	tap *tap
}

func (r tappedRing) SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error {
	return r.ring.SumPackedWith(ctx, v, r.width(width), exact)
}

func (r tappedRing) StartPacked(ctx context.Context, v []int32, width int) error {
	return r.ring.StartPacked(ctx, v, r.width(width))
}

func (r tappedRing) width(wanted int) int {
	if r.tap.opened {
		return 32
	}
	return wanted
}

// around makes the tap stand for a learner.
func (t *tap) around(l overlap.Learner) *tap {
	t.Learner = l
	return t
}

func (t *tap) open() {
	t.take()
	t.opened, t.replays, t.recorded = true, false, t.recorded[:0]
	t.shared.sent, t.shared.received = 0, 0
}

func (t *tap) close() { t.opened = false }

// take ends a pass, and returns its digest.
func (t *tap) take() uint64 {
	digest := t.digest
	t.digest, t.parts, t.sent, t.replays, t.replayed = 0, t.parts[:0], 0, true, 0
	return digest
}

// canonicalize gives all passes that are not finite the same digest: healthy machines differ in the bits of NaN.
func (t *tap) canonicalize(finite bool) {
	if !finite {
		t.digest = 0
	}
}

// ShareWith implements overlap.Learner.
func (t *tap) ShareWith(sum func(words []int32) error) {
	t.sum = sum
	t.Learner.ShareWith(t.share)
}

func (t *tap) share(words []int32) error {
	if !t.opened {
		return t.sum(words)
	}
	t.hash(words)
	if t.replays {
		t.replayed += copy(words, t.recorded[t.replayed:])
		return nil
	}
	t.shared.sent += checksum(words)
	err := t.sum(words)
	t.shared.received += checksum(words)
	t.recorded = append(t.recorded, words...)
	return err
}

// Probing is that of the learner.
func (t *tap) Probing() bool { return overlap.Probing(t.Learner) }

// Gradient implements overlap.Learner.
func (t *tap) Gradient(b *nn.Batch, ready func(bucket int)) error {
	if !t.opened {
		return t.Learner.Gradient(b, ready)
	}
	if t.Probing() {
		err := t.Learner.Gradient(b, nil)
		t.contribute(t.Stats())
		return err
	}
	buckets := t.Buckets()
	err := t.Learner.Gradient(b, func(i int) {
		t.contribute(buckets[i].Int)
		for _, f := range buckets[i].Float {
			t.digest = mix(t.digest, uint64(math.Float32bits(f)))
		}
		ready(i)
	})
	t.contribute(t.Stats())
	return err
}

// contribute takes note of words that the all-reduce will replace by their sum.
func (t *tap) contribute(words []int32) {
	if t.opened {
		t.hash(words)
		t.parts, t.sent = append(t.parts, words), t.sent+checksum(words)
	}
}

// gathered takes note of the result of an all-gather, to which a rank has contributed its part.
func (t *tap) gathered(parts [][]int32, rank int) {
	t.hash(parts[rank])
	t.parts, t.sent = append(t.parts, parts...), t.sent+checksum(parts[rank])
}

func (t *tap) hash(words []int32) {
	h := t.digest
	for ; len(words) > 1; words = words[2:] {
		h = mix(h, uint64(uint32(words[0]))|uint64(words[1])<<32)
	}
	for _, w := range words {
		h = mix(h, uint64(w))
	}
	t.digest = h
}

// checksums returns the checksum of this rank's contributions to all sums, and that of their results.
func (t *tap) checksums() (sent, received uint32) {
	for _, part := range t.parts {
		received += checksum(part)
	}
	return t.shared.sent + t.sent, t.shared.received + received
}

// checksum is linear: that of a sum of vectors is the sum of theirs. Every weight is odd, so any
// change of a single word changes it.
func checksum(words []int32) (sum uint32) {
	for i, w := range words {
		sum += uint32(w) * uint32(2*i+1)
	}
	return sum
}
