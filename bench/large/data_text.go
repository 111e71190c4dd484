//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench/tokenizers"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// characterSource generates a character-level dataset from lockstep's documentation, for sequences of the given length.
func characterSource(length int) source {
	return source{fmt.Sprint("characters", length), "text.txt", func(_ context.Context, trainPath, testPath string, train, test int) error {
		manual, err := readManual()
		if err != nil {
			return err
		}
		cut := train*length + 1 // Add one character, which is the target of the last position.
		text := cycle([]rune(manual), cut+test*length+1)
		return errors.Join(writeText(trainPath, string(text[:cut])), writeText(testPath, string(text[cut:])))
	}}
}

// tokenSource generates a dataset from lockstep's documentation, whose length is a whole number of 128-token sequences
// for the given model's tokenizer.
func tokenSource(model string) source {
	const length = 128
	return source{fmt.Sprint("tokens", length, "-", path.Base(model)), "text.txt", func(ctx context.Context, trainPath, testPath string, train, test int) error {
		manual, err := readManual()
		if err != nil {
			return err
		}
		t, err := tokenizers.Load(ctx, model)
		if err != nil {
			return err
		}
		ids := cycle(t.Encode(manual, tokenizer.Options{}).IDs, (train+test)*length)
		// No extra token is needed, because lockstep and PyTorch both append an end token as the last target.
		write := func(path string, ids []int32) error {
			return writeText(path, textOfLength(t, ids, len(ids)))
		}
		return errors.Join(write(trainPath, ids[:train*length]), write(testPath, ids[train*length:]))
	}}
}

// intentSource generates a text classification dataset from the customer questions in examples/intents-small. Each text
// joins questions of one class, up to exactly length tokens including special tokens. If length is 0, each text is a
// single, unchanged question.
func intentSource(model string, length int) source {
	return source{fmt.Sprint("intents", length, "-", path.Base(model)), "intents.csv", func(ctx context.Context, trainPath, testPath string, train, test int) error {
		t, err := tokenizers.Load(ctx, model)
		if err != nil {
			return err
		}
		random := rand.New(rand.NewPCG(1, 3))
		write := func(name, path string, records int) error {
			questions, err := readIntents(name)
			if err != nil {
				return err
			}
			table := [][]string{{"text", "category"}}
			// Cycle through the classes, so that every test class also occurs in training.
			for _, class := range cycle(slices.Sorted(maps.Keys(questions)), records) {
				q := questions[class]
				if length == 0 {
					table = append(table, []string{q[random.IntN(len(q))], class})
					continue
				}

				var ids []int32
				for len(ids) < length {
					ids = append(ids, t.Encode(q[random.IntN(len(q))], tokenizer.Options{NoSpecialTokens: true}).IDs...)
				}
				table = append(table, []string{textOfLength(t, ids, length), class})
			}
			return writeFile(path, func(w *bufio.Writer) error { return csv.NewWriter(w).WriteAll(table) })
		}
		return errors.Join(write("train.csv", trainPath, train), write("test.csv", testPath, test))
	}}
}

// readIntents returns the questions of each class.
func readIntents(name string) (map[string][]string, error) {
	text, err := os.ReadFile("examples/intents-small/data/" + name)
	if err != nil {
		return nil, err
	}
	table, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		return nil, err
	}
	questions := map[string][]string{}
	for _, row := range table[1:] {
		questions[row[1]] = append(questions[row[1]], row[0])
	}
	return questions, nil
}

// textOfLength decodes a prefix of ids into a text that encodes to exactly length tokens, including special tokens. A
// truncated text may tokenize differently, so it is padded with one-token words if it comes out too short.
func textOfLength(t *tokenizer.Tokenizer, ids []int32, length int) string {
	for {
		text := strings.TrimSpace(strings.ToValidUTF8(t.Decode(ids, false), ""))
		excess := len(t.Encode(text, tokenizer.Options{}).IDs) - length
		if excess <= 0 {
			return text + strings.Repeat(" a", -excess)
		}
		ids = ids[:len(ids)-excess]
	}
}

func readManual() (string, error) {
	pages, _ := filepath.Glob("docs/train/*.md")
	if len(pages) == 0 {
		return "", errors.New("docs has no pages")
	}
	var manual strings.Builder
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return "", err
		}
		manual.Write(text)
	}
	return manual.String(), nil
}

func writeText(path, text string) error {
	return os.WriteFile(path, []byte(strings.ToValidUTF8(text, "")), 0o644)
}
