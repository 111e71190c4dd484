// Package philox implements Philox4x32-10, a counter-based random number generator, which is the only source of
// randomness in training. Each random number is a pure function of the place where it is used. No generator state has
// to be saved, sent or replayed, and every worker computes the same numbers.
//
// # Terms
//
//	purpose  what the numbers are for: shuffling, dropout of layer 3, …
//	lane     one of a job's fixed slices of every batch
//	stream   all random numbers for one (seed, purpose, epoch, step, lane)
//	index    the position of a 32-bit word in its stream
//
// # Cost
//
// One Block takes 10 rounds of two 32x32->64 bit multiplications and yields four words. That is about 0.7 GB/s on one
// core in plain Go.
//
// Source: J. Salmon, M. Moraes, R. Dror, D. Shaw, "Parallel random numbers: as easy as 1, 2, 3", SC 2011.
package philox

import "math/bits"

// Purpose identifies what random numbers are used for, so that different uses get independent streams for the same seed
// and step. The low 16 bits are free for an index, such as the number of a layer.
type Purpose uint32

// These are the purposes in use. Their values must never change, because every training result depends on them.
const (
	Shards  Purpose = 1 << 16 // order of the shards of an epoch
	Window  Purpose = 2 << 16 // order of the records within a shuffle window
	Init    Purpose = 3 << 16 // weight initialization; the low bits hold the parameter's index
	Dropout Purpose = 4 << 16 // dropout masks; the low bits hold the layer's index
	Augment Purpose = 5 << 16 // data augmentation; the low bits hold the augmentation's index
	Noise   Purpose = 6 << 16 // noise that is fed to a network; the low bits hold the noise source's index
	Tokens  Purpose = 7 << 16 // sampling of tokens in text generation
	Round   Purpose = 8 << 16 // stochastic rounding of quantized gradients
	Records Purpose = 9 << 16 // order of the records in a dataset split that is shuffled once before training
)

const (
	mul0, mul1   = 0xD2511F53, 0xCD9E8D57
	weyl0, weyl1 = 0x9E3779B9, 0xBB67AE85
)

// Block computes the Philox4x32-10 function, which maps a key and a counter to four random words.
func Block(key [2]uint32, ctr [4]uint32) [4]uint32 {
	k0, k1 := key[0], key[1]
	c0, c1, c2, c3 := ctr[0], ctr[1], ctr[2], ctr[3]
	for range 10 {
		hi0, lo0 := bits.Mul32(mul0, c0)
		hi1, lo1 := bits.Mul32(mul1, c2)
		c0, c1, c2, c3 = hi1^c1^k0, lo1, hi0^c3^k1, lo0
		k0 += weyl0
		k1 += weyl1
	}
	return [4]uint32{c0, c1, c2, c3}
}

// Stream is a sequence of 2^64 blocks of four words. The zero Stream is valid
// but belongs to no purpose.
type Stream struct {
	// Key and Step identify the stream, and are inputs to the Philox function for all of its blocks. Block b of the
	// stream is Block(Key, {uint32(b), uint32(b>>32), Step[0], Step[1]}).
	Key  [2]uint32
	Step [2]uint32
}

// New returns the random stream for the given seed, purpose and position in the training. Pass 0 for any coordinate on
// which the purpose does not depend.
func New(seed uint64, purpose Purpose, epoch, step, lane int) Stream {
	k := Block([2]uint32{uint32(seed), uint32(seed >> 32)}, [4]uint32{uint32(purpose), uint32(epoch), 0, 0})
	return Stream{Key: [2]uint32{k[0], k[1]}, Step: [2]uint32{uint32(step), uint32(lane)}}
}

// Block returns the four words of the stream at indexes 4b to 4b+3.
func (s Stream) Block(b uint64) [4]uint32 {
	return Block(s.Key, [4]uint32{uint32(b), uint32(b >> 32), s.Step[0], s.Step[1]})
}

// Uint32 returns the random word at index i of the stream.
func (s Stream) Uint32(i uint64) uint32 {
	return s.Block(i / 4)[i%4]
}

// Float32 converts the stream's word at index i into a number in [0, 1) with 24 random bits.
func (s Stream) Float32(i uint64) float32 {
	return float32(float32(s.Uint32(i)>>8) * 0x1p-24)
}

// Shuffle permutes n elements with the Fisher-Yates algorithm, calling swap(i, j) with j <= i. Step i uses word i of
// the stream. The bias of the multiply-shift reduction is below n/2^32.
func (s Stream) Shuffle(n int, swap func(i, j int)) {
	var block [4]uint32
	for i := n - 1; i > 0; i-- {
		if i%4 == 3 || i == n-1 {
			block = s.Block(uint64(i / 4))
		}
		j, _ := bits.Mul32(block[i%4], uint32(i+1))
		swap(i, int(j))
	}
}
