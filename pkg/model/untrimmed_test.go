package model_test

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/prepare"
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
