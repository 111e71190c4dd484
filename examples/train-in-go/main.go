// Train-in-go trains a job file in this process, without a cluster, and writes the model. The model is byte for byte
// the same as from `lockstep train`. The program uses only public packages, so it also builds in a module of its own.
//
//	go run ./examples/train-in-go examples/digits/job.yaml digits.safetensors
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: train-in-go JOB.yaml MODEL.safetensors")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Stdout, os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// run trains a job, prints the result of each epoch, and writes the model.
func run(ctx context.Context, out io.Writer, jobFile, modelFile string) error {
	show := func(p lockstep.Progress) {
		if p.Split != "" { // Split is set only at the end of an epoch, and not for single steps.
			fmt.Fprintf(out, "epoch %d: %s loss %.4f\n", p.Epoch, p.Split, p.Loss)
		}
	}
	r, err := lockstep.Train(ctx, lockstep.Job{File: jobFile}, modelFile, lockstep.Options{Progress: show, Log: os.Stderr})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s loss %.4f, metrics %v\nweights sha256:%s\n", r.Split, r.Loss, r.Metrics, r.SHA256)
	return nil
}
