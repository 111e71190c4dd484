//go:build !purego

package tensor

import "golang.org/x/sys/cpu"

// int8Bias is added to the elements of tiles. SDOT multiplies two signed operands.
const int8Bias = 0

// int8Variants lists the kernels that this machine can run with an instruction set, slowest first.
func int8Variants(isa string) []*int8Kernels {
	if isa != "neon" {
		return []*int8Kernels{portableInt8()}
	}
	plain := int8Kernels{name: isa, quantize: int8Quantize_neon, rotate: int8Rotate_neon, transpose: int8Transpose_neon,
		multiply: int8Multiply_neon(), mixed: portableMixed(), int8Limits: usualInt8Limits()}
	if !cpu.ARM64.HasASIMDDP {
		return []*int8Kernels{&plain}
	}
	sdot := plain
	sdot.name, sdot.dot, sdot.multiply = isa+"+sdot", true, int8Multiply_sdot()
	return []*int8Kernels{&plain, &sdot}
}
