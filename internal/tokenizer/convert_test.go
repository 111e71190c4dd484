package tokenizer

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func folderOf(files map[string]string) fstest.MapFS {
	folder := fstest.MapFS{}
	for name, text := range files {
		folder[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return folder
}

func TestVocabularyFilesMatchPython(t *testing.T) {
	var g struct {
		Texts []string
		Cases map[string]struct {
			Files   map[string]string
			IDs     [][]int32
			Decoded []string
		}
	}
	check(t, json.Unmarshal(gunzip(t, "convert"), &g))
	for name, c := range g.Cases {
		loaded, err := Load(folderOf(c.Files))
		check(t, err)
		tok, err := FromFiles(loaded.Files()) // as from a model file
		check(t, err)
		var ids [][]int32
		for _, text := range g.Texts {
			ids = append(ids, tok.Encode(text, Options{}).IDs)
		}
		ids = append(ids, tok.EncodePair(g.Texts[0], g.Texts[1], Options{}).IDs)
		var decoded []string
		for _, row := range c.IDs {
			decoded = append(decoded, tok.Decode(row, true))
		}
		if diff := cmp.Diff(c.IDs, ids) + cmp.Diff(c.Decoded, decoded); diff != "" {
			t.Errorf("%s (-Python +Go):\n%s", name, diff)
		}
	}
}

func TestVocabularyFilesAreRefusedWithACause(t *testing.T) {
	const bert, gpt2 = `{"model_type": "bert"}`, `{"model_type": "gpt2"}`
	for want, files := range map[string]map[string]string{
		"SentencePiece model spiece.model":  {"spiece.model": "x"},
		"nor does vocab.txt":                {modelFile: bert},
		`"BertJapaneseTokenizer"`:           {modelFile: bert, wordPieceFile: "[UNK]", configFile: `{"tokenizer_class": "BertJapaneseTokenizer"}`},
		"and so is merges.txt":              {modelFile: gpt2, bpeFile: "{}"},
		"merges.txt:2: expected two":        {modelFile: gpt2, bpeFile: "{}", mergesFile: "#version\nabc\n"},
		"vocab.json does not map":           {modelFile: gpt2, bpeFile: "[1]", mergesFile: ""},
		"vocab.txt is not UTF-8":            {modelFile: bert, wordPieceFile: "\xff"},
		"added_tokens.json does not map":    {modelFile: bert, wordPieceFile: "[UNK]", addedFile: "[]"},
		"cls_token or sep_token is missing": {modelFile: bert, wordPieceFile: "[UNK]", configFile: `{"cls_token": null}`},
	} {
		if _, err := Load(folderOf(files)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzVocabularyFiles(f *testing.F) {
	f.Add("[UNK]\na\n##b\n", "", `{"tokenizer_class": "BertTokenizer"}`, `{"x": 3}`)
	f.Add(`{"a": 0, "b": 1, "ab": 2}`, "a b\n", `{"tokenizer_class": "GPT2Tokenizer", "add_bos_token": true}`, "{}")
	f.Fuzz(func(t *testing.T, vocab, merges, config, added string) {
		tok, err := Load(folderOf(map[string]string{wordPieceFile: vocab, bpeFile: vocab, mergesFile: merges, configFile: config, addedFile: added}))
		if err != nil {
			return
		}
		for _, id := range tok.EncodePair("ab x", vocab, Options{}).IDs {
			if id < 0 || int(id) >= tok.VocabSize() {
				t.Fatalf("the id %d is outside the vocabulary of %d", id, tok.VocabSize())
			}
		}
	})
}
