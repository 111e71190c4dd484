//go:build !purego

package tensor

import "golang.org/x/sys/cpu"

// int8Bias is added to every stored int8 weight, because the VPDPBUSD instruction needs one unsigned operand.
const int8Bias = 128

// int8Variants lists the int8 kernel sets that this machine can run with the instruction set isa, slowest first.
func int8Variants(isa string) []*int8Kernels {
	plain := int8Kernels{name: isa, transpose: int8Transpose_avx2, int8Limits: usualInt8Limits()}
	vnni, hasVNNI := plain, false
	vnni.name = isa + "+vnni"
	switch isa {
	case "avx2":
		plain.plain, plain.paired, vnni.plain, vnni.paired = int8Forms_avx2()
		plain.rotate, vnni.rotate = int8Rotate_avx2, int8Rotate_avx2
		plain.mixed, vnni.mixed, hasVNNI = mixed_avx2paired(), mixed_avx2vnni(), cpu.X86.HasAVXVNNI
	case "avx512":
		plain.plain, plain.paired, vnni.plain, vnni.paired = int8Forms_avx512()
		plain.rotate, vnni.rotate = int8Rotate_avx512, int8Rotate_avx512
		plain.mixed, vnni.mixed, hasVNNI = mixed_avx512paired(), mixed_avx512vnni(), cpu.X86.HasAVX512VNNI
	default:
		return []*int8Kernels{portableInt8()}
	}
	if hasVNNI {
		return []*int8Kernels{&plain, &vnni}
	}
	return []*int8Kernels{&plain}
}
