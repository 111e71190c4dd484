//go:build (!amd64 && !arm64) || purego

package tensor

// available lists the kernel sets that this machine can run. This build has only the portable set.
func available() []*kernels { return []*kernels{portable()} }
