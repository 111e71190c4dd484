//go:build linux

package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench/tokenizers"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// This file holds the job whose chats share a long system prompt. lockstep computes that prompt once per step, and
// PyTorch once per record. The two programs thus do different amounts of arithmetic, so the job is in no mean and not in
// the chart, and a table of its own shows where its speedup comes from.

const (
	// promptIntents is the number of intents that the system prompt lists.
	promptIntents = 30
	// chatTokens is the number of tokens that a question and its answer have together.
	chatTokens = 16
)

// chatSource generates chats that ask the model for the intent of a question from examples/intents-small. It takes the
// intents with the shortest names, so that the prompt is not longer than such prompts usually are.
func chatSource(model string) source {
	return source{"chats-" + path.Base(model), "chats.jsonl", func(ctx context.Context, trainPath, testPath string, train, test int) error {
		t, err := tokenizers.Load(ctx, model)
		if err != nil {
			return err
		}
		encode := func(text string) []int32 { return t.Encode(text, tokenizer.Options{}).IDs }
		random := rand.New(rand.NewPCG(1, 4))

		write := func(name, path string, records int) error {
			questions, err := readIntents(name)
			if err != nil {
				return err
			}
			intents := slices.Sorted(maps.Keys(questions))
			slices.SortStableFunc(intents, func(a, b string) int { return cmp.Compare(len(encode(a)), len(encode(b))) })
			intents = intents[:promptIntents]
			prompt := "Answer with the intent of the request, one of: " + strings.Join(intents, ", ") + "."

			return writeFile(path, func(w *bufio.Writer) error {
				for _, intent := range cycle(intents, records) {
					// All chats get the same length, so that PyTorch computes no padding.
					length, question := chatTokens-len(encode(intent)), questions[intent][random.IntN(len(questions[intent]))]
					ids := encode(question)
					messages := []map[string]string{
						{"role": "system", "content": prompt},
						{"role": "user", "content": textOfLength(t, ids[:min(len(ids), length)], length)},
						{"role": "assistant", "content": intent},
					}
					if err := json.NewEncoder(w).Encode(map[string]any{"messages": messages}); err != nil {
						return err
					}
				}
				return nil
			})
		}
		return errors.Join(write("train.csv", trainPath, train), write("test.csv", testPath, test))
	}}
}

// reportPrompts writes the table that divides the speedup of a job with a shared prompt into its causes.
func reportPrompts(w io.Writer, rows []row) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool {
		return r.Runs[unshared] == nil || r.Runs[ours] == nil || r.Runs[mixed] == nil || r.Runs[theirs] == nil
	})
	if len(rows) == 0 {
		return
	}

	fmt.Fprint(w, `
## Shared prompts

lockstep computes a prompt that all records share once per step, and PyTorch computes it for every record. The speedup over PyTorch in float32 is the product of three
factors. The first compares the programs when both compute every record in full and in float32. The second is what lockstep then gains by
sharing the prompt, and the third is what it gains on top of that with int8 products.

| network | measured | same work in float32 | shared prompt | int8 | **speedup** |
|---|---|---:|---:|---:|---:|
`)
	for _, r := range rows {
		write := func(measured string, duration func(run) float64) {
			gain := func(from, to string) string { return withRange(r.ratios(from, to, duration)) }
			fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s |\n", r.label(), measured, gain(theirs, unshared), gain(unshared, ours), gain(ours, mixed), gain(theirs, mixed))
		}
		write("whole job", seconds)
		write("steps", func(r run) float64 { return 1 / r.Rate })
	}
}
