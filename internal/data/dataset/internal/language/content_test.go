package language

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// splitByContent holds out a fifth of the given lines. It returns the numbers that the training and the test examples
// contain after the word "id", and what the training leaves unseen.
func splitByContent(t *testing.T, lines []string, unseen shard.Unseen) (train, test []int, left shard.Unseen) {
	t.Helper()
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "t.jsonl"), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}

	h := &core.Holdout{Test: core.Files{Fraction: 0.2}, ByContent: true, Unseen: unseen}
	read := func(isTest bool) (ids []int) {
		s := core.Split{Path: "data.train", Files: core.Files{Path: "t.jsonl"}, Holdout: h}
		s.Part.Test = isTest
		err := new(Language).examples(t.Context(), core.NewEnv(root, nil), s, chatMarkup{}, func(x *parsedRecord) error {
			_, rest, _ := strings.Cut(fmt.Sprint(x.Text, x.Messages), "id ")
			ids = append(ids, 0)
			_, err := fmt.Sscanf(rest, "%d", &ids[len(ids)-1])
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return ids
	}
	train, test = read(false), read(true)
	return train, test, *h.Left
}

func TestChangedExamplesAreTestedOnUnseenOnes(t *testing.T) {
	for name, c := range map[string]struct{ old, changed string }{
		"documents":  {`{"text": "id %d"}`, `{"text": "id %d", "source": "web"}`},
		"one prompt": {`{"prompt": "Count!", "completion": "id %d"}`, `{"prompt": "Count!", "completion": "id %d"}`},
		"new answers and system prompt": {`{"prompt": "id %d", "completion": "yes"}`,
			`{"messages": [{"role": "system", "content": "Hi"}, {"role": "user", "content": "id %d"}, {"role": "assistant", "content": "no"}]}`},
	} {
		var old, changed []string
		for i := range 200 {
			old, changed = append(old, fmt.Sprintf(c.old, i)), append(changed, fmt.Sprintf(c.changed, 250-i))
		}
		trained, test, left := splitByContent(t, old, shard.Unseen{})
		if len(test) != 40 {
			t.Errorf("%s: the first test set has %d examples, want 40", name, len(test))
		}

		_, test, _ = splitByContent(t, changed, left)
		if len(test) < 25 {
			t.Errorf("%s: the second test set has only %d examples", name, len(test))
		}
		if i := slices.IndexFunc(test, func(id int) bool { return slices.Contains(trained, id) }); i >= 0 {
			t.Errorf("%s: example %d is tested, but has been trained on", name, test[i])
		}
	}
}

func TestChangedExamplesAreHashedLikeTheOldOnes(t *testing.T) {
	answer := func(prompt, n int) string {
		return fmt.Sprintf(`{"prompt": "Topic %d", "completion": "id %d"}`, prompt, 1000*prompt+n)
	}
	// With 3 answers for each prompt, the prompts alone are hashed. With 12, the answers are hashed too.
	var few, many []string
	for prompt := range 50 {
		for n := range 12 {
			many = append(many, answer(prompt, n))
		}
		few = append(few, answer(prompt, 0), answer(prompt, 1), answer(prompt, 2))
	}

	for name, c := range map[string]struct{ old, changed []string }{"more answers": {few, many}, "fewer answers": {many, few}} {
		trained, _, left := splitByContent(t, c.old, shard.Unseen{})
		_, test, _ := splitByContent(t, c.changed, left)
		if len(test) < len(c.changed)/10 {
			t.Errorf("%s: only %d of %d examples are tested", name, len(test), len(c.changed))
		}
		if i := slices.IndexFunc(test, func(id int) bool { return slices.Contains(trained, id) }); i >= 0 {
			t.Errorf("%s: example %d is tested, but has been trained on", name, test[i])
		}
	}
}
