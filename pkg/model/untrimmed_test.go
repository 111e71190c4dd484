package model_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The white space around a text has tokens, except under the rules of release 0.4.
func TestRequestsAreNotTrimmed(t *testing.T) {
	for rules, trimmed := range map[string]bool{"data.rules=null": false, "data.rules=2": true} {
		m, _ := published(t, prepare.Use{Model: letterModel(t, "llama"), Text: []string{"text"}, Overrides: []string{rules}})
		got := checked(m.Predict("a", "a\n", " a"))(t)
		if slices.Equal(got[0].Values, got[1].Values) != trimmed || slices.Equal(got[0].Values, got[2].Values) != trimmed {
			t.Errorf("%s: %v", rules, got)
		}
	}
}

// Without its line break, the second anchor would be the first.
func TestRetrievalReadsTextsAsTraining(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "pairs.jsonl", `{"q": "a", "d": "a"}`+"\n"+`{"q": "a\n\n", "d": "b"}`+"\n"+`{"q": "  c\n", "d": "  c\n"}`+"\n")
	for rules, queries := range map[int]int64{3: 3, 2: 2} {
		text := fmt.Sprintf("name: e\ndata: {format: table, train: pairs.jsonl, columns: {q: text, d: text}, rules: %d}\nmodel: %s\nloss: contrastive\n", rules, letterModel(t, "llama"))
		m := untrained(t, checked(prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), nil))(t), root))(t))
		if got := checked(m.RankFile(t.Context(), filepath.Join(root, "pairs.jsonl")))(t); got.Queries != queries || got.Documents != 3 {
			t.Errorf("rules %d: %+v", rules, got)
		}
	}
}
