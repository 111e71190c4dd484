//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// accuracyJob is a LoRA fine-tuning job with default settings and very small batches.
const accuracyJob = `name: accuracy
data: {format: language, train: train.txt, test: test.txt, length: 48}
model: {pretrained: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", mode: lora}
global_batch: 2
lanes: 1
`

// compareAccuracy compares LoRA fine-tuning in int8 and in float32, for each seed.
func compareAccuracy(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	text := flags.String("text", "", "a text file, whose end is held out; by default the documentation")
	steps := flags.Int("steps", 300, "of each training")
	testBytes := flags.Int("test-bytes", 8000, "the size of the held-out text")
	seeds := flags.String("seeds", "1,2,3", "with commas")
	return func(ctx context.Context, w io.Writer) error {
		dir, err := os.MkdirTemp("", "lockstep-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if err := splitText(dir, *text, *testBytes); err != nil {
			return err
		}
		fmt.Fprintf(w, "\nLoRA of rank 16 on SmolLM2-135M-Instruct: %d steps of 2 records of 48 tokens, tested on %d bytes. "+
			"The gradient's error is the norm of the difference over that of the float32 gradient, for the first batch and the adapters that float32 has trained.\n\n"+
			"| seed | test loss, float32 | test loss, int8 | difference | gradient's error |\n| ---: | ---: | ---: | ---: | ---: |\n", *steps, *testBytes)
		for seed := range strings.SplitSeq(*seeds, ",") {
			d, err := deviationOf(ctx, "int8", accuracyJob, dir, "seed="+seed, fmt.Sprint("steps=", *steps))
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "| %s | %s |\n", seed, d)
		}
		return nil
	}
}

// splitText writes the training and the test text into a folder.
func splitText(dir, path string, testBytes int) error {
	text, err := readManual()
	if path != "" {
		var content []byte
		content, err = os.ReadFile(path)
		text = string(content)
	}
	if err != nil {
		return err
	}
	cut := strings.LastIndexByte(text[:max(len(text)-testBytes, 0)], '\n') + 1
	return errors.Join(writeText(filepath.Join(dir, "train.txt"), text[:cut]), writeText(filepath.Join(dir, "test.txt"), text[cut:]))
}
