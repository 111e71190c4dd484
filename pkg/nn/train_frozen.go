package nn

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

const frozenName = "frozen.sha256"

// frozenHash caches the SHA-256 of a trainer's initial frozen parameters. Checkpoints store this hash instead of the
// parameters.
type frozenHash struct {
	initial bool    // true if the frozen parameters still have the values that Init gave them
	words   []int32 // the hash, which depends only on the plan; nil until it is first needed
}

const (
	// hashPiece is the number of elements that are hashed as one piece. Pieces have separate hashes, so that all
	// threads can work in parallel.
	hashPiece = 1 << 16
	// hashBlock is the number of elements that are converted to bytes at once. It divides hashPiece.
	hashBlock = 1 << 11
)

// initialHash returns a hash of the values that the frozen parameters have after Init. It does not change the trainer's
// state. The result is the SHA-256 of the hashes of all pieces. It depends only on the values, and not on whether they
// are stored as bfloat16 or float32.
func (t *Trainer) initialHash() []int32 {
	if t.frozen.words == nil {
		t.frozen.words = t.hashFrozen(func(h hash.Hash, initial Tensor, size int) {
			sums := make([]byte, (size+hashPiece-1)/hashPiece*sha256.Size)
			var hashing errgroup.Group
			hashing.SetLimit(t.exec.run.Eng.Threads())
			for i := range len(sums) / sha256.Size {
				hashing.Go(func() error {
					copy(sums[i*sha256.Size:], hashHalves(initial, i*hashPiece, min((i+1)*hashPiece, size)))
					return nil
				})
			}
			_ = hashing.Wait() // No task returns an error.
			h.Write(sums)
		})
	}
	return t.frozen.words
}

// hashHalves returns the SHA-256 of the elements [from, to) of tensor t, each of which it splits into two 16-bit
// halves. For each block of elements, it hashes the upper halves, and then a flag that tells whether any lower half is
// nonzero. The lower halves follow only if the flag is set. Weights in bfloat16 thus take half the time, and get the
// same hash as their float32 form.
func hashHalves(t Tensor, from, to int) []byte {
	h := sha256.New()
	var block [hashBlock]float32
	var upper, lower [2*hashBlock + 1]byte
	for ; from < to; from += hashBlock {
		if t.BF16 != nil {
			h.Write(append(appendHalves(upper[:0], t.BF16[from:min(from+hashBlock, to)]), 0))
			continue
		}
		n, set := graph.CopyTensor(t, block[:], from), uint16(0)
		for i, v := range block[:n] {
			bits := math.Float32bits(v)
			binary.LittleEndian.PutUint16(upper[2*i:], uint16(bits>>16))
			binary.LittleEndian.PutUint16(lower[2*i:], uint16(bits))
			set |= uint16(bits)
		}
		h.Write(upper[:2*n])
		h.Write([]byte{byte(min(set, 1))})
		if set != 0 {
			h.Write(lower[:2*n])
		}
	}
	return h.Sum(nil)
}

// appendHalves appends the 16-bit numbers x to a byte slice in little-endian order. It converts four at a time for
// speed.
func appendHalves(to []byte, x []uint16) []byte {
	for ; len(x) >= 4; x = x[4:] {
		to = binary.LittleEndian.AppendUint64(to, uint64(x[0])|uint64(x[1])<<16|uint64(x[2])<<32|uint64(x[3])<<48)
	}
	for _, v := range x {
		to = binary.LittleEndian.AppendUint16(to, v)
	}
	return to
}

// legacyHash returns the hash of the frozen parameters as earlier releases computed it, so that their checkpoints
// still load. It is a single SHA-256 over all values as float32.
func (t *Trainer) legacyHash() []int32 {
	var block [hashBlock]float32
	var bytes []byte
	return t.hashFrozen(func(h hash.Hash, initial Tensor, size int) {
		for at := 0; at < size; at += hashBlock {
			bytes = bytes[:0]
			for _, v := range block[:graph.CopyTensor(initial, block[:], at)] {
				bytes = binary.LittleEndian.AppendUint32(bytes, math.Float32bits(v))
			}
			h.Write(bytes)
		}
	})
}

// hashFrozen returns a SHA-256 over the initial values of all frozen parameters. The callback add writes the values of
// one parameter to the hash, and thereby determines their encoding.
func (t *Trainer) hashFrozen(add func(h hash.Hash, initial Tensor, size int)) (words []int32) {
	h := sha256.New()
	for j, p := range t.plan.g.Params {
		if p.Factor > 0 {
			continue
		}
		// For a tensor that stays in its file, use the file's checksum. Reading it again would be slow, and could fail.
		if initial := t.initialValue(j); initial.Stream != nil {
			h.Write(binary.LittleEndian.AppendUint32(nil, initial.Stream.Checksum()))
		} else {
			add(h, initial, p.Size())
		}
	}
	for word := range slices.Chunk(h.Sum(nil), 4) {
		words = append(words, int32(binary.LittleEndian.Uint32(word)))
	}
	return words
}

// initialValue returns frozen parameter j as it is after Init.
func (t *Trainer) initialValue(j int) Tensor {
	switch p := &t.plan.g.Params[j]; {
	case p.Shared:
		return t.plan.g.Start[p.FullName]
	case t.frozen.initial:
		return t.params.Tensor("", j)
	}
	drawn := make([]float32, t.plan.g.Params[j].Size())
	t.plan.g.InitParam(t.exec.run.Eng, j, drawn)
	return Tensor{F32: drawn}
}
