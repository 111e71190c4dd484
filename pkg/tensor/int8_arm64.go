//go:build !purego

package tensor

import "golang.org/x/sys/cpu"

// int8Bias is added to every stored int8 weight. It is 0 on arm64, because the SDOT instruction takes two signed
// operands.
const int8Bias = 0

// int8Variants lists the int8 kernel sets that this machine can run with the instruction set isa, slowest first.
func int8Variants(isa string) []*int8Kernels {
	if isa != "neon" {
		return []*int8Kernels{portableInt8()}
	}
	plain := int8Kernels{name: isa, rotate: int8Rotate_neon, transpose: int8Transpose_neon, mixed: mixed_neon(), int8Limits: usualInt8Limits()}
	plain.plain = int8Form{quantize: int8Quantize_neon, multiply: int8Multiply_neon()}
	plain.paired = int8Form{quantize: int8Quantize_neonpaired, multiply: int8Multiply_neon()}
	if !cpu.ARM64.HasASIMDDP {
		return []*int8Kernels{&plain}
	}
	sdot := plain
	sdot.name, sdot.mixed = isa+"+sdot", mixed_sdot()
	sdot.plain.multiply, sdot.paired.multiply = int8Multiply_sdot(), int8Multiply_sdot()
	if !cpu.ARM64.HasI8MM {
		return []*int8Kernels{&plain, &sdot}
	}
	// Use the SMMLA instruction only for mixed products. With stored int8 weights it would have to shuffle each tile
	// for every four rows, which cancels most of its gain.
	i8mm := sdot
	i8mm.name, i8mm.mixed = isa+"+i8mm", mixed_i8mm()
	return []*int8Kernels{&plain, &sdot, &i8mm}
}
