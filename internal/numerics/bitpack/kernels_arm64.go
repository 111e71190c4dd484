//go:build !purego

package bitpack

// simd reports whether this machine can run the kernels.
func simd() bool { return true }

// roundKernel is scalar, because NEON has no products of 64 bits.
func roundKernel(k *kernel) { roundPortable(k.block[:], k.random, int32(k.low)) }
