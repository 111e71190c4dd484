package tokenizer

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// golden is what testdata/golden.py recorded.
type golden struct {
	Hard            []string
	Tiny, Published map[string]goldenCase
}

type goldenCase struct {
	Digests map[string][]string // of each 100 results
	Config  json.RawMessage
	Chats   []struct {
		Messages []Message
		Prompt   bool
		Text     string
		IDs      []int32
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func gunzip(t testing.TB, name string) []byte {
	t.Helper()
	f, err := os.Open("testdata/" + name + ".json.gz")
	check(t, err)
	defer f.Close()
	r, err := gzip.NewReader(f)
	check(t, err)
	data, err := io.ReadAll(r)
	check(t, err)
	return data
}

func readGolden(t testing.TB) (g golden) {
	check(t, json.Unmarshal(gunzip(t, "golden"), &g))
	return g
}

func readLines(t testing.TB) (lines []string) {
	data, err := os.ReadFile("testdata/lines.json")
	check(t, err)
	check(t, json.Unmarshal(data, &lines))
	return lines
}

// tiny loads a tiny tokenizer, with a tokenizer_config.json unless config is empty.
func tiny(t testing.TB, name string, config []byte) *Tokenizer {
	t.Helper()
	folder := fstest.MapFS{File: {Data: gunzip(t, "tiny/"+name)}}
	if len(config) > 0 {
		folder[configFile] = &fstest.MapFile{Data: config}
	}
	tok, err := Load(folder)
	check(t, err)
	return tok
}

func TestTinyTokenizersMatchPython(t *testing.T) {
	g := readGolden(t)
	for name, c := range g.Tiny {
		t.Run(name, func(t *testing.T) { c.compare(t, tiny(t, name, c.Config), g.Hard) })
	}
}

func TestHubPublishedTokenizersMatchPython(t *testing.T) {
	tier.From(t, tier.All) // downloads from the Hugging Face Hub
	client, err := hub.New(hub.ConfigFromEnv(os.Getenv))
	check(t, err)
	g := readGolden(t)
	for name, c := range g.Published {
		t.Run(name, func(t *testing.T) {
			ref, err := hub.ParseRef(name)
			check(t, err)
			snapshot, err := client.Resolve(t.Context(), ref)
			check(t, err)
			tok, err := Load(snapshot.FS(t.Context()))
			check(t, err)
			c.compare(t, tok, g.Hard)
		})
	}
}

func (c goldenCase) compare(t *testing.T, tok *Tokenizer, hard []string) {
	lines, rows := readLines(t), map[string][]any{}
	for _, line := range lines {
		rows["lines"] = append(rows["lines"], tok.Encode(line, Options{}).IDs)
	}
	for i, line := range hard {
		ids := tok.Encode(line, Options{}).IDs
		rows["hard"], rows["decoded"] = append(rows["hard"], ids), append(rows["decoded"], tok.Decode(ids, i%2 == 0))
	}
	for i := range 200 {
		e := tok.EncodePair(lines[i], hard[i], Options{NoSpecialTokens: i%3 == 0, MaxLength: 6 + i%60})
		noise := make([]int32, 8)
		for j := range noise {
			noise[j] = int32((i*7919 + j*j*31) % tok.VocabSize())
		}
		rows["pairs"], rows["noise"] = append(rows["pairs"], slices.Concat(e.IDs, e.TypeIDs)), append(rows["noise"], tok.Decode(noise, false))
	}
	got := map[string][]string{}
	for key, results := range rows {
		for block := range slices.Chunk(results, 100) {
			hash := sha256.New()
			for _, row := range block {
				fmt.Fprintln(hash, row)
			}
			got[key] = append(got[key], fmt.Sprintf("%x", hash.Sum(nil)[:4]))
		}
	}
	if diff := cmp.Diff(c.Digests, got); diff != "" {
		t.Errorf("digests of each 100 results (-Python +Go):\n%s", diff)
	}
	c.compareChats(t, tok)
}

func (c goldenCase) compareChats(t *testing.T, tok *Tokenizer) {
	for _, want := range c.Chats {
		chat, err := tok.Chat()
		check(t, err)
		text, err := chat.Render(want.Messages, want.Prompt)
		check(t, err)
		ids, err := chat.EncodePrompt(want.Messages)
		check(t, err)
		if !want.Prompt {
			ids = checkConversation(t, chat, want.Messages).IDs
		}
		if text != want.Text || !slices.Equal(ids, want.IDs) {
			t.Errorf("got  %q %v\nwant %q %v", text, ids, want.Text, want.IDs)
		}
	}
}
