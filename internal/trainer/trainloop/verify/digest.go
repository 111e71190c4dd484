package verify

import (
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// pass accumulates a digest and a checksum of the results while this rank computes one rank's share of a step. That
// share is either its own, or a neighbor's that it recomputes for verification.
type pass struct {
	digest uint64
	// parts lists the buffers that the ring overwrites with the results of its all-reduce or all-gather.
	parts [][]int32
	// sent is the checksum of the data that this rank contributes to the all-reduces and all-gathers.
	sent uint32
}

// exchanges records the all-reduces that happen in the middle of the verified work, such as the batch statistics of
// batch_norm.
//
// These all-reduces would spread one rank's error into the digests of all ranks. During a verification, a rank does the
// work of several ranks in turn, and communicates only in the first of these passes. Later passes replay the recorded
// results, so that every pass sees the same inputs.
//
// The recorded results were correct if the ranks agree on what each contributed, and the checksums add up.
type exchanges struct {
	replays bool
	// recorded holds the results of the all-reduces in the first pass.
	recorded []int32
	replayed int
	// sent and received are the checksums of the data before and after the all-reduces.
	sent, received uint32
}

// endPass returns the digest of the work that was just done, and resets the verifier for the next rank's work.
func (v *Verifier) endPass() uint64 {
	digest := v.pass.digest
	v.pass, v.exchanges.replays, v.exchanges.replayed = pass{}, true, 0
	return digest
}

// Sharing wraps an all-reduce function for use with [nn.Trainer.ShareWith]. During a verification, a rank does the work
// of several ranks in turn. The returned function performs the all-reduce only the first time, and replays the recorded
// results afterwards.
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

// Bucket adds a part of the gradient to the digest. Call it before that part is all-reduced.
func (v *Verifier) Bucket(b *nn.Bucket) {
	if !v.open {
		return
	}
	v.contribute(b.Int, b.Int)
	for _, f := range b.Float {
		v.pass.digest = mix(v.pass.digest, uint64(math.Float32bits(f)))
	}
}

// Stats adds the statistics of a step or an evaluation, such as the loss, to the digest. Call it before they are
// all-reduced, and after all other results have been added.
//
// If the results are not finite, the digest is set to a constant, because even healthy machines produce NaNs with
// different bit patterns.
func (v *Verifier) Stats(words []int32, finite bool) {
	v.contribute(words, words)
	if !finite {
		v.pass.digest = 0
	}
}

// Gathered records a finished all-gather, to which this rank contributed parts[own].
func (v *Verifier) Gathered(parts [][]int32, own int) { v.contribute(parts[own], parts...) }

// contribute adds data that this rank sends to the other ranks to the digest and the checksum. It also remembers the
// buffers that receive the results, so that Compare can check them.
func (v *Verifier) contribute(words []int32, results ...[]int32) {
	if v.open {
		v.Hash(words)
		v.pass.parts, v.pass.sent = append(v.pass.parts, results...), v.pass.sent+checksum(words)
	}
}

// Hash adds words to the digest of the work in progress.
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

// checksums returns the checksum of everything that this rank sent to the other ranks, and the checksum of the results
// that it received.
func (v *Verifier) checksums() (sent, received uint32) {
	for _, part := range v.pass.parts {
		received += checksum(part)
	}
	return v.exchanges.sent + v.pass.sent, v.exchanges.received + received
}

// checksum returns a weighted sum of words. It is linear: the checksum of a sum of vectors equals the sum of their
// checksums. Every weight is odd, so changing a single word always changes the checksum.
func checksum(words []int32) (sum uint32) {
	for i, w := range words {
		sum += uint32(w) * uint32(2*i+1)
	}
	return sum
}

// mix adds the word w to the hash h with one round of a multiplicative hash. For a fixed w, mix is a bijection of h, so
// two inputs that differ in a single word never get the same hash.
func mix(h, w uint64) uint64 {
	return bits.RotateLeft64((h^w)*0x9E3779B97F4A7C15, 29)
}
