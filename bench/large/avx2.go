//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
)

// isaProbe makes PyTorch's own kernels, MKL and oneDNN print their instruction sets.
const isaProbe = `import torch
print("ATen", torch.backends.cpu.get_cpu_capability())
with torch.backends.mkl.verbose(1), torch.backends.mkldnn.verbose(1):
    torch.rand(64, 64) @ torch.rand(64, 64)
    torch.conv2d(torch.rand(16, 16, 16, 16), torch.rand(16, 16, 3, 3))`

// restrictToAVX2 sets environment variables that restrict lockstep and PyTorch to AVX2, in this process and its
// children. lockstep fails if it cannot honor the setting. PyTorch's libraries may ignore it silently, so
// restrictToAVX2 checks which instruction set they report.
func restrictToAVX2(ctx context.Context, python string) error {
	err := errors.Join(os.Setenv("LOCKSTEP_ISA", "avx2"), os.Setenv("ATEN_CPU_CAPABILITY", "avx2"),
		os.Setenv("MKL_ENABLE_INSTRUCTIONS", "AVX2"), os.Setenv("ONEDNN_MAX_CPU_ISA", "AVX2"))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, python, "-c", isaProbe)
	cmd.Env, cmd.Stderr = peerEnviron(cmd), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("ask PyTorch for its instruction sets: %w", err)
	}
	return checkAVX2(string(out))
}

// checkAVX2 returns an error unless the output of isaProbe shows that all of PyTorch's libraries use AVX2.
func checkAVX2(output string) error {
	for _, library := range []string{"ATen", "MKL", "oneDNN"} {
		if !regexp.MustCompile(`(?im)^` + library + `.* AVX2`).MatchString(output) {
			return fmt.Errorf("%s does not confirm that it uses AVX2; run without -avx2 on this CPU. PyTorch printed:\n%s", library, output)
		}
	}
	return nil
}
