//go:build !purego

package bitpack

import "golang.org/x/sys/cpu"

// simd reports whether this machine can run the kernels.
func simd() bool { return cpu.X86.HasAVX2 }
