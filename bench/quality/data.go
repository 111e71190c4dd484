//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
)

// This file writes the inputs of the night-long jobs. They are only for timing, so their sizes are realistic and their
// contents are not.

const (
	texts, wordsPerText     = 300_000, 74 // BERT's tokenizer makes about 100 tokens of that many words of news.
	chats, tokensPerMessage = 50_000, 48
	// The photos are few, and each has several names. There are enough names for the largest batch that a plan chooses.
	photoClasses, photoNames = 10, 6_000
	photoWidth, photoHeight  = 500, 375

	// chatTemplate is written with the words of the random model's tokenizer. It adds no system prompt.
	chatTemplate = `{% for m in messages %}{{ 'w4 ' if m['role'] == 'user' else 'w5 ' }}{{ m['content'] }} [SEP] {% endfor %}` +
		`{% if add_generation_prompt %}w5 {% endif %}`
)

// writeData writes the texts, the photos, the chats and the language model into the folder of the datasets.
func (o options) writeData(context.Context) error {
	random, splits := rand.New(rand.NewPCG(1, 1)), filepath.Join(o.data, "splits")
	tinyLlama := randommodel.Llama{Vocabulary: 32000, Width: 2048, Inner: 5632, Layers: 22, Heads: 32, KVHeads: 4}
	return errors.Join(
		writeTexts(random, filepath.Join(o.data, "ag-news/test.csv"), filepath.Join(splits, "long-texts/texts.csv")),
		writePhotos(random, filepath.Join(splits, "photos/train"), photoNames, photoClasses),
		writeChats(random, filepath.Join(splits, "chats"), chats, tinyLlama),
	)
}

// randomLength draws a length with the given mean. The lengths are log-normal, as those of real texts roughly are, and
// one in ten is about twice the median.
func randomLength(random *rand.Rand, mean int) int {
	const sigma = 0.5
	return min(1+int(float64(mean)*math.Exp(float64(sigma*random.NormFloat64())-sigma*sigma/2)), 4*mean)
}

// writeTexts writes a table of passages, which it cuts at random from the articles of each topic of AG News.
func writeTexts(random *rand.Rand, news, file string) error {
	text, err := os.ReadFile(news)
	if err != nil {
		return err
	}
	articles, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		return fmt.Errorf("%s: %w", news, err)
	}
	words := map[string][]string{}
	for _, a := range articles {
		words[a[0]] = append(words[a[0]], strings.Fields(strings.Join(a[1:], " "))...)
	}

	rows := [][]string{{"text", "topic"}}
	for range texts {
		topic, length := articles[random.IntN(len(articles))][0], randomLength(random, wordsPerText)
		start := random.IntN(len(words[topic]) - length)
		rows = append(rows, []string{strings.Join(words[topic][start:start+length], " "), "topic" + topic})
	}
	var table bytes.Buffer
	return errors.Join(csv.NewWriter(&table).WriteAll(rows), writeFile(file, table.Bytes()))
}

// writePhotos writes JPEG files of waves and noise, with a folder for each class. Only the given number of them are
// distinct, and the other names are hard links.
func writePhotos(random *rand.Rand, dir string, names, distinct int) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	distinct /= photoClasses
	for class := range photoClasses {
		// The distinct photos of a class are cut from one scene, each one row further down.
		scene := image.NewRGBA(image.Rect(0, 0, photoWidth, photoHeight+distinct-1))
		for i := range scene.Pix {
			x, y, channel := i/4%photoWidth, i/4/photoWidth, i%4
			scene.Pix[i] = uint8(112 + float64(90*math.Sin(float64(x*(class+1)+y*(channel+1))/60)) + float64(32*random.Float64()))
		}

		name := func(i int) string { return filepath.Join(dir, fmt.Sprint("class", class), fmt.Sprint(i, ".jpg")) }
		for i := range names / photoClasses {
			var err error
			if i < distinct {
				var file bytes.Buffer
				photo := scene.SubImage(image.Rect(0, i, photoWidth, i+photoHeight))
				err = errors.Join(jpeg.Encode(&file, photo, &jpeg.Options{Quality: 90}), writeFile(name(i), file.Bytes()))
			} else {
				err = os.Link(name(0), name(i))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// writeChats writes chats of random words, and a model with random weights and the given shape.
func writeChats(random *rand.Rand, dir string, chats int, model randommodel.Llama) error {
	message := func() string {
		words := make([]string, randomLength(random, tokensPerMessage))
		for i := range words {
			words[i] = fmt.Sprint("w", 6+random.IntN(34))
		}
		return strings.Join(words, " ")
	}
	var lines []byte
	for range chats {
		lines = fmt.Appendf(lines, `{"messages": [{"role": "user", "content": %q}, {"role": "assistant", "content": %q}]}`+"\n", message(), message())
	}

	return errors.Join(
		writeFile(filepath.Join(dir, "chats.jsonl"), lines),
		writeFile(filepath.Join(dir, "model/chat_template.jinja"), []byte(chatTemplate)),
		model.Write(filepath.Join(dir, "model")),
	)
}

func writeFile(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o644)
}
