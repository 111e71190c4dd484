package resolve_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestChatsGetTheRulesAndTheLengthThatTheyNeed(t *testing.T) {
	root := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 512, Width: 16, Inner: 16, Layers: 1, Heads: 2, KVHeads: 2, Tied: true}.Write(root))
	write := func(name string, tokens int, mark string) {
		const chat = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"%s}, {"role": "user", "content": "a"}, {"role": "assistant", "content": %q}]}`
		noError(t, os.WriteFile(filepath.Join(root, name), []byte(strings.Repeat(fmt.Sprintf(chat, mark, randommodel.Text(tokens))+"\n", 2)), 0o600))
	}
	write("short.jsonl", 4, `, "weight": 0`)
	write("marked.jsonl", 4, `, "train": false`)
	write("long.jsonl", 1100, "")
	noError(t, os.WriteFile(filepath.Join(root, "pandas.csv"),
		[]byte("messages\n"+strings.Repeat(`"[{'role': 'user', 'content': 'a'}, {'role': 'assistant', 'content': 'b'}]"`+"\n", 40)), 0o600))

	// Turn off the shared prefix. It would give every job edition 13, so the test could not see which edition the rules
	// for reading chats require.
	const text = "shared_prefix: false\ndata: {train: short.jsonl, template: chatml}\nmodel: {pretrained: .}\n"
	for _, c := range []struct {
		sets                   string
		rules, edition, length int
	}{
		{"", 5, 9, 1024},
		{"data.train=marked.jsonl", 7, 11, 1024},
		{"data.test=marked.jsonl", 7, 11, 1024},
		{"data.train=marked.jsonl data.rules=5", 5, 9, 1024},
		{"data.train=marked.jsonl edition=9", 5, 9, 1024},
		{"data.train=pandas.csv data.format=language", 7, 11, 1024},
		{"data.train=long.jsonl", 5, 9, 2048},
		{"data.train=long.jsonl data.length=1024", 5, 9, 1024},
	} {
		given := decode(t, text, strings.Fields(c.sets)...)
		j := resolveScaled(t, root, given)
		spec := j.Spec
		if spec.Data.Rules() != c.rules || impliedEdition(t, spec) != c.edition || spec.Data.Tokenizers()[0].Length != c.length {
			t.Errorf("%s: want rules %d, edition %d and length %d, got\n%s", c.sets, c.rules, c.edition, c.length, spec.Canonical())
		}

		for _, stored := range [][]byte{spec.Text(), spec.File()} {
			again, err := job.Decode("stored.yaml", stored, nil)
			noError(t, err)
			if again := resolveScaled(t, root, again).Spec.Canonical(); !bytes.Equal(again, spec.Canonical()) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.sets, stored, again)
			}
		}

		pasted := resolveScaled(t, root, decode(t, string(spec.File()), "data.length=1536")).Spec
		applied, noted := pasted.Data.Tokenizers()[0].Length == 1536, len(defaults.Of(pasted).Notes) > len(defaults.Of(spec).Notes)
		if !applied || !noted {
			t.Errorf("%s: another length gives the notes %q, and\n%s", c.sets, defaults.Of(pasted).Notes, pasted.Canonical())
		}

		if spec.Has("data.length") {
			const field = "data.tokenizers[0].length"
			undone := resolveScaled(t, root, decode(t, string(spec.File()), field+"=1536")).Spec
			if notes := defaults.Of(undone).Notes; !strings.Contains(fmt.Sprint(notes), field+" changes from 1536") {
				t.Errorf("%s: another pinned length gives the notes %q", c.sets, notes)
			}
		}
		// A job that release 0.8 has resolved keeps the length of its tokenizer, whatever its data.length is.
		if c.sets == "data.train=long.jsonl data.length=1024" {
			const field = "the field is data.tokenizers[0].length"
			old := resolveScaled(t, root, decode(t, string(spec.Canonical()), "resolved=true", "data.length=1536"))
			first, second := fmt.Sprint(j.Data.Warnings), fmt.Sprint(old.Data.Warnings)
			if strings.Contains(first, field) || !strings.Contains(second, field) || old.Spec.Data.Tokenizers()[0].Length != 1024 {
				t.Errorf("the job warns %s, and the old one %s", first, second)
			}
		}

		pinned, err := resolve.Pin(t.Context(), given, root, resolve.Downloads{})
		noError(t, err)
		seen, err := resolve.Summary(t.Context(), pinned, root)
		noError(t, err)
		if got, want := seen.Train.Text.Targets, j.Data.Train.Text.Targets; got != want {
			t.Errorf("%s: the summary has a loss on %d tokens, and training on %d", c.sets, got, want)
		}
	}
}
