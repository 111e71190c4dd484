package worker

import (
	"math"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/forkjoin"
)

// digestChunk is the number of floats that a thread hashes at a time. Changing it changes the digests that workers
// compare, so it is part of the protocol.
const digestChunk = 1 << 16

// digest returns a hash of the training state. Equal states have equal digests, and different states collide only by
// chance. The hash does not protect against deliberate collisions.
//
// Several threads hash chunks of the tensors. The chunk hashes are combined in order, so the digest does not depend on
// the number of threads.
func (r *replica) digest() (uint64, error) { return r.digestWith(hashChunk) }

// digestWith computes the digest with the given function for hashing chunks. A benchmark replaces that function to time
// the serial part alone.
func (r *replica) digestWith(hashChunk func([]float32) uint64) (uint64, error) {
	h, err := r.recordDigest()
	if err != nil {
		return 0, err
	}

	var chunks [][]float32
	floats := 0
	for _, v := range r.learner.Checkpoint() {
		h = mixIntegers(mix(h, uint64(len(v.F32))), v.I32)
		chunks = slices.AppendSeq(chunks, slices.Chunk(v.F32, digestChunk))
		floats += len(v.F32)
	}

	hashes := make([]uint64, len(chunks))
	pool := forkjoin.New(max(min(r.threads, floats/digestChunk), 1), func(_, i int) {
		hashes[i] = hashChunk(chunks[i])
		if r.progress != nil {
			r.progress()
		}
	})
	defer pool.Close()
	pool.Run(len(chunks))

	for _, hash := range hashes {
		h = mix(h, hash)
	}
	return h, nil
}

// hashChunk hashes v. It keeps four independent hash states, so that the CPU can overlap their multiplications.
func hashChunk(v []float32) uint64 {
	var a, b, c, d uint64 = 1, 2, 3, 4
	for ; len(v) >= 4; v = v[4:] {
		a = mix(a, uint64(canonicalBits(v[0])))
		b = mix(b, uint64(canonicalBits(v[1])))
		c = mix(c, uint64(canonicalBits(v[2])))
		d = mix(d, uint64(canonicalBits(v[3])))
	}
	return mixFloats(mix(mix(mix(mix(0, a), b), c), d), v)
}

// recordDigest hashes everything in the training state except the tensors.
func (r *replica) recordDigest() (uint64, error) {
	text, err := r.describe()
	if err != nil {
		return 0, err
	}
	h := mix(uint64(r.at.Epoch), uint64(r.at.Step))
	for _, c := range []byte(text) {
		h = mix(h, uint64(c))
	}
	return h, nil
}

func mixFloats(h uint64, v []float32) uint64 {
	for _, f := range v {
		h = mix(h, uint64(canonicalBits(f)))
	}
	return h
}

func mixIntegers(h uint64, v []int32) uint64 {
	for _, i := range v {
		h = mix(h, uint64(uint32(i)))
	}
	return h
}

// mix adds the word w to the hash h with one round of a multiplicative hash. For a fixed w, mix is a bijection of h, so
// two inputs that differ in a single word never get the same hash.
func mix(h, w uint64) uint64 {
	return bits.RotateLeft64((h^w)*0x9E3779B97F4A7C15, 29)
}

// canonicalBits returns the bits of f, with all NaNs mapped to one value. Different instruction sets produce NaNs with
// different bits.
func canonicalBits(f float32) uint32 {
	const sign, infinity = 1 << 31, 0x7F800000
	b := math.Float32bits(f)
	if b&^sign > infinity {
		return math.MaxUint32
	}
	return b
}
