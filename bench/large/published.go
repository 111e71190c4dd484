//go:build linux

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"path"
	"runtime/debug"
	"slices"
)

// These are the data, batch size and length of the short fine-tuning jobs. All other settings have their defaults.
const (
	publishedTexts = `data: {format: csv, train: text/ag-news/test.csv, test: {fraction: 0.02}, header: false, names: [topic, title, story],
  target: topic, columns: {topic: category, title: text, story: ignore}}
global_batch: 16
steps: 30`
	publishedTokens = `data: {format: language, train: text/tinyshakespeare/input.txt, test: {fraction: 0.004}, length: 64}
global_batch: 2
steps: 20`
	publishedPhotos = `data: {format: images, train: images/clothing-96px/test, test: {fraction: 0.06}}
global_batch: 2
steps: 15`
)

type publishedJob struct{ model, mode, settings string }

func publishedJobs() []publishedJob {
	return []publishedJob{
		{"openai-community/gpt2", "lora", publishedTokens},
		{"openai-community/gpt2", "full", publishedTokens},
		{"sentence-transformers/all-MiniLM-L6-v2", "full", publishedTexts},
		{"distilbert/distilbert-base-uncased", "full", publishedTexts},
		{"google-bert/bert-base-uncased", "full", publishedTexts},
		{"FacebookAI/roberta-base", "full", publishedTexts},
		{"answerdotai/ModernBERT-base", "full", publishedTexts},
		{"google/vit-base-patch16-224", "full", publishedPhotos},
		{"HuggingFaceTB/SmolLM2-360M-Instruct", "lora", publishedTokens},
	}
}

func (m publishedJob) text(seed int) string {
	return fmt.Sprintf("name: published\nmodel: {pretrained: \"hf://%s\", mode: %s}\nlanes: 1\nseed: %d\n%s\n", m.model, m.mode, seed, m.settings)
}

// comparePublished fine-tunes published models in float32 and in mixed precision, and compares the results. It uses
// real weights, because random weights lack the outlier features of trained models.
func comparePublished(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	data := flags.String("data", ".", "the folder with text/ag-news, text/tinyshakespeare and images/clothing-96px")
	seed := flags.Int("seed", 1, "of the jobs")
	return func(ctx context.Context, w io.Writer) error {
		fmt.Fprint(w, "\n| model | mode | test loss, float32 | test loss, mixed | difference | gradient's error |\n| --- | --- | ---: | ---: | ---: | ---: |\n")
		for _, m := range publishedJobs() {
			if flags.NArg() > 0 && !slices.Contains(flags.Args(), path.Base(m.model)) {
				continue
			}
			d, err := deviationOf(ctx, "mixed", m.text(*seed), *data)
			if err != nil {
				return fmt.Errorf("%s: %w", m.model, err)
			}
			fmt.Fprintf(w, "| %s | %s | %s |\n", path.Base(m.model), m.mode, d)
			debug.FreeOSMemory()
		}
		return nil
	}
}
