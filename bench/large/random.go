//go:build linux

package main

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
)

// addRandomWeightsFlag adds the flag with which a command needs no network.
func addRandomWeightsFlag(flags *flag.FlagSet) {
	flags.BoolFunc("random-weights", "download nothing, and give the pretrained models random weights", func(string) error { return useRandomWeights() })
}

// useRandomWeights makes this process and its children read the pretrained models from a Hugging Face cache of
// stand-ins, which have the published shapes and random weights. The job files and the PyTorch scripts thus need no
// change. The stand-ins have tokenizers of their own, so the generated datasets move to another folder too.
func useRandomWeights() error {
	dir, err := workDir()
	if err != nil {
		return err
	}
	dir = filepath.Join(dir, "random-weights")
	cache := filepath.Join(dir, "hub")
	err = errors.Join(os.Setenv("XDG_CACHE_HOME", dir), os.Setenv("HF_HUB_CACHE", cache), os.Setenv("HF_HUB_OFFLINE", "1"))
	if _, missing := os.Stat(cache); missing == nil || err != nil {
		return err
	}

	words, err := vocabulary()
	if err != nil {
		return err
	}
	temp, err := tempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)

	var writing errgroup.Group
	for _, model := range randommodel.PublishedModels() {
		writing.Go(func() error { return cacheModel(temp, model, words) })
	}
	if err := writing.Wait(); err != nil {
		return err
	}
	return atomicfile.Rename(temp, cache)
}

// cacheModel writes a model into a Hugging Face cache, as the only commit of its repository.
func cacheModel(cache string, model randommodel.Published, words []string) error {
	commit := strings.Repeat("0", 40)
	repo := filepath.Join(cache, "models--"+strings.ReplaceAll(model.Repo, "/", "--"))
	snapshot := filepath.Join(repo, "snapshots", commit)
	return errors.Join(
		model.Write(snapshot, words),
		// This file shows that the snapshot is complete, so that nobody asks the Hub for optional files.
		writeText(filepath.Join(snapshot, ".gitattributes"), ""),
		os.Mkdir(filepath.Join(repo, "refs"), 0o755),
		writeText(filepath.Join(repo, "refs", "main"), commit),
	)
}

// vocabulary returns the words and punctuation marks of the texts from which the datasets are made. With one token for
// each of them, a batch looks up about as many embedding rows as with a published tokenizer.
func vocabulary() ([]string, error) {
	text, err := readManual()
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"train.csv", "test.csv"} {
		questions, err := readIntents(name)
		if err != nil {
			return nil, err
		}
		for _, ofClass := range questions {
			text += " " + strings.Join(ofClass, " ")
		}
	}

	words := regexp.MustCompile(`[\pL\pN]+|\S`).FindAllString(strings.ToLower(text), -1)
	slices.Sort(words)
	return slices.Compact(words), nil
}
