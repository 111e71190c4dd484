package tensor_test

import (
	"fmt"
	"log"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// A matrix product is bit-identical with the best kernels of this CPU on four threads, and with
// the portable ones on a single thread.
func Example() {
	const m, k, n = 64, 300, 48
	a, b := make([]float32, m*k), make([]float32, k*n) // row-major
	for i := range a {
		a[i] = 1 / float32(1+i%97)
	}
	for i := range b {
		b[i] = 1 / float32(1+i%89)
	}

	product := func(conf tensor.Config) []float32 {
		engine, err := tensor.New(conf)
		if err != nil {
			log.Fatal(err)
		}
		defer engine.Close()

		c := make([]float32, m*n)
		engine.Gemm(c, a, b, tensor.Gemm{M: m, N: n, K: k})
		return c
	}
	fast, portable := product(tensor.Config{Threads: 4}), product(tensor.Config{ISA: "portable", Threads: 1})
	fmt.Println(fast[0], slices.Equal(fast, portable))
	// Output: 1.8933977 true
}
