//go:build !purego

package bitpack

// simd reports whether this machine can run the kernels.
func simd() bool { return true }

// roundKernel falls back to scalar code, because NEON has no 64-bit multiplication.
func roundKernel(k *kernel) { roundPortable(k.block[:], k.random, int32(k.low)) }
