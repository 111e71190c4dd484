package main

import (
	"go/format"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// arm64 writes the kernels for NEON.
func arm64(dir string, fields map[string]layout) error {
	f := map[string]neon.Layout{}
	for name, l := range fields {
		f[name] = neon.Layout(l)
	}
	vec, all := neon.New("vec"), programs(false)
	for _, p := range all {
		l := &neonLowerer{Asm: vec, p: p}
		l.write(fields["vector"])
	}
	vec.Go(vectorTable(all, "_neon", true))
	for name, a := range map[string]*neon.Asm{"gemm": neon.Products(f), "gemm_held": neon.Helds(f), "gemm_narrow": neon.Narrows(f), "pack": neon.Packs(f), "sums": neon.Sums(f),
		"conv": neon.Directs(f), "conv_block": neon.Blocks(f), "conv_weight": neon.Weights(f), "vec": vec} {
		if err := writeNeon(filepath.Join(dir, name+"_neon_arm64"), a); err != nil {
			return err
		}
	}
	return nil
}

// writeNeon writes the assembly file base.s and the Go declarations in base.go.
func writeNeon(base string, a *neon.Asm) error {
	src, err := format.Source([]byte(a.Stubs()))
	if err != nil {
		return err
	}
	if err := os.WriteFile(base+".go", src, 0o644); err != nil {
		return err
	}
	return os.WriteFile(base+".s", []byte(a.Text()), 0o644)
}
