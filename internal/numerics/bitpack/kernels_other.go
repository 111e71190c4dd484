//go:build purego || !(amd64 || arm64)

package bitpack

// simd reports whether this machine can run the kernels.
func simd() bool { return false }

func spanKernel(*kernel)  {}
func packKernel(*kernel)  {}
func addKernel(*kernel)   {}
func roundKernel(*kernel) {}
