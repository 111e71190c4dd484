//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// characterSource cuts windows of this many characters from the manual.
func characterSource(length int) source {
	return source{fmt.Sprint("characters", length), "text.txt", func(_ context.Context, trainPath, testPath string, train, test int) error {
		manual, err := readManual()
		if err != nil {
			return err
		}
		cut := train*length + 1 // the last character is only a target
		text := cycle([]rune(manual), cut+test*length+1)
		return errors.Join(writeText(trainPath, string(text[:cut])), writeText(testPath, string(text[cut:])))
	}}
}

// tokenSource cuts windows of 128 tokens of a pretrained model from the manual. The last window is
// a few tokens short, because a text that was cut may be tokenized differently at its ends.
func tokenSource(model string) source {
	return source{path.Base(model), "text.txt", func(ctx context.Context, trainPath, testPath string, train, test int) error {
		manual, err := readManual()
		if err != nil {
			return err
		}
		t, err := loadTokenizer(ctx, model)
		if err != nil {
			return err
		}
		const length, slack = 128, 32 // tokenizers may differ by some tokens
		ids := cycle(t.Encode(manual, tokenizer.Options{}).IDs, (train+test)*length)
		return errors.Join(writeText(trainPath, t.Decode(ids[:train*length-slack], false)), writeText(testPath, t.Decode(ids[train*length+slack:], false)))
	}}
}

func loadTokenizer(ctx context.Context, model string) (*tokenizer.Tokenizer, error) {
	ref, err := hub.ParseRef(hub.Scheme + model)
	if err != nil {
		return nil, err
	}
	client, err := hub.New(hub.ConfigFromEnv(os.Getenv))
	if err != nil {
		return nil, err
	}
	snapshot, err := client.Resolve(ctx, ref)
	if err != nil {
		return nil, err
	}
	return tokenizer.Load(snapshot.FS(ctx))
}

func readManual() (string, error) {
	pages, _ := filepath.Glob("docs/guides/*.md")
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
