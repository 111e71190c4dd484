package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// taggedWords has a word and its tag in each line, and an empty line after each sentence.
var taggedWords = strings.Repeat("w4\tB-Item\nis\tO\nold\tO\n\nthe\tO\nw5\tB-Item\n\n", 20)

// Each kind of data is combined with each kind of flags, including the combinations that make no sense. For all of them,
// init must either fail without leaving a file, or write a job that validates.
func TestEveryJobOfInitValidates(t *testing.T) {
	data := []string{"text-title.csv", "words.tsv", "text-label.csv", "prompt-completion.csv", "day-shop-score-label.csv", "photo-label.csv",
		"words.conll", "words.txt", "words.jsonl", "chats.jsonl", "story.txt", "photos", "mail"}
	flags := []string{"--model bert", "--model base", "--model resnet", "--model missing", "", "--target label", "--target label --model bert",
		"--target label --model base", "--target label --model resnet", "--target label --text-encoder bert", "--target label --image-encoder resnet",
		"--text-encoder bert", "--model base --prompt-column text --answer-column label", "--model bert --prompt-column text --answer-column label",
		"--anomalies", "--target score --time day --horizon 2", "--target score --quantiles 0.1,0.9", "--user shop --item label"}
	inFolderWithEncoders(t, data...)
	for _, name := range []string{"words.tsv", "words.conll", "words.txt"} {
		write(t, name, taggedWords)
	}
	write(t, "words.jsonl", strings.Repeat(`{"tokens": ["w4", "is"], "ner_tags": ["B-Item", "O"]}`+"\n", 40))
	write(t, "chats.jsonl", strings.Repeat(`{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}]}`+"\n", 40))
	write(t, "story.txt", strings.Repeat("once upon a time there was a map\n", 400))
	writeTexts(t, "mail", 20, "ham", "spam")
	data, flags = tier.Below(tier.CI, data[:2], data), tier.Below(tier.CI, flags[:4], flags)

	written := 0
	for _, path := range data {
		for _, given := range flags {
			_, refused := typed(t, strings.Fields("init --out job.yaml "+path+" "+given)...)
			if refused == nil {
				written++
				if _, err := typed(t, "validate", "job.yaml"); err != nil {
					t.Errorf("init %s %s writes a job that does not validate: %v", path, given, err)
				}
			}
			if left := os.Remove("job.yaml") == nil; left && refused != nil {
				t.Errorf("init %s %s fails, but leaves a file: %v", path, given, refused)
			}
		}
	}
	if written < len(data) {
		t.Errorf("init wrote only %d jobs for %d kinds of data", written, len(data))
	}
}

func TestInitExplainsAnEncoderWithoutATarget(t *testing.T) {
	inFolderWithEncoders(t, "text-title.csv")
	if _, err := typed(t, "init", "text-title.csv", "--model", "bert"); err == nil || !strings.Contains(err.Error(), "--target must name") {
		t.Errorf("got %v, want the error of train", err)
	}
}

func TestTaggedWordsInATSVFile(t *testing.T) {
	inFolderWithEncoders(t)
	write(t, "train.tsv", taggedWords)
	if job := typedLine(t, "init train.tsv --model bert"); !strings.Contains(job, "format: tagged") {
		t.Errorf("init writes\n%s", job)
	}
	trainTo(t, &jobfile.File{Path: "train.tsv", Auto: &jobfile.Auto{Model: "bert", Test: "train.tsv"}})
	if out := typedLine(t, "eval m.safetensors train.tsv"); !strings.Contains(out, "entity_f1") {
		t.Errorf("eval prints\n%s", out)
	}
}
