// Custom-layer shows how to define a layer and a loss in Go. It trains a gated block with a focal loss, and then
// classifies a digit. If the arguments list coordinator addresses, it trains on that cluster. Otherwise it trains in
// this process. See README.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn/op"
)

// gated is a residual block with a SwiGLU.
func gated(x op.Value) op.Value {
	h := op.LayerNorm(x)
	return op.Add(x, op.Dense(op.Mul(op.SiLU(op.Dense(h, 128)), op.Dense(h, 128)), 64))
}

// focal is the focal loss -(1-p)² log p, where p is the predicted probability of the correct class.
func focal(logits, class op.Value) op.Value {
	logP := op.Gather(op.LogSoftmax(logits), class)
	return op.Neg(op.Mul(op.Pow(op.Sub(1, op.Exp(logP)), 2), logP))
}

func digits() lockstep.Job {
	logits := op.Dense(gated(op.Dense(op.Flatten(op.Input("input")), 64)), 10)
	return lockstep.Job{File: "digits.yaml", Model: must(op.Model(logits)), Loss: must(op.Loss("focal", op.Classes, focal))}
}

func main() {
	ctx, options := context.Background(), lockstep.Options{Cluster: client.Config{Coordinators: os.Args[1:]}}
	result := must(lockstep.Train(ctx, digits(), "digits-gated.safetensors", options))
	fmt.Printf("focal loss %.4f, %v, sha256 %s\n", result.Loss, result.Metrics, result.SHA256)

	m := must(lockstep.Open("digits-gated.safetensors", options))
	defer m.Close()
	for p, err := range m.PredictFile(ctx, "../digits/data/t10k-images-idx3-ubyte.gz") {
		fmt.Printf("the first test image is a %s (%.1f %%)\n", must(p, err).Class, 100*p.Probability)
		break
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
