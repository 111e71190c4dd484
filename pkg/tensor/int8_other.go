//go:build (!amd64 && !arm64) || purego

package tensor

// int8Bias is added to every stored int8 weight. The portable kernels need no bias.
const int8Bias = 0

// int8Variants lists the int8 kernel sets that this machine can run. This build has only the portable set.
func int8Variants(string) []*int8Kernels { return []*int8Kernels{portableInt8()} }
