package entity

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEntitiesAndScoresAreThoseOfSeqeval(t *testing.T) {
	var cases []struct {
		Names, True, Predicted, Entities []string
		Scores                           [3]float64
	}
	text, err := os.ReadFile("testdata/golden.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for n, g := range cases {
		all := Parse(g.Names)
		parse := func(sentence string) (tags []Tag) {
			for _, name := range strings.Fields(sentence) {
				tags = append(tags, all[slices.Index(g.Names, name)])
			}
			return tags
		}
		var c Counter
		for i := range g.True {
			predicted := parse(g.Predicted[i])
			for at, actual := range parse(g.True[i]) {
				c.Add(actual, predicted[at])
			}
			c.End()
			var found []string
			for _, s := range Spans(predicted) {
				found = append(found, fmt.Sprintf("%s:%d:%d", s.Type, s.Start, s.End))
			}
			if got := strings.Join(found, " "); got != g.Entities[i] {
				t.Errorf("%s has the entities %s, want %s", g.Predicted[i], got, g.Entities[i])
			}
		}
		for i, of := range []float64{float64(c.Predicted), float64(c.Actual), float64(c.Predicted+c.Actual) / 2} {
			if got := float64(c.Correct) / max(of, 0.5); math.Abs(got-g.Scores[i]) > 1e-12 {
				t.Errorf("case %d: score %d is %v, want %v", n, i, got, g.Scores[i])
			}
		}
	}
}

func TestOtherTagsMarkNoEntities(t *testing.T) {
	for _, names := range []string{"NOUN VERB", "O", "0 1 2", "O PER LOC", "B-PER IN", "B- O", "LABEL_0"} {
		if tags := Parse(strings.Fields(names)); tags != nil {
			t.Errorf("%s: %v", names, tags)
		}
	}
	if got, want := Spans(Parse(strings.Fields("U-A U-A B-A L-A"))), []Span{{"A", 0, 1}, {"A", 1, 2}, {"A", 2, 4}}; !slices.Equal(got, want) {
		t.Errorf("BILOU gives %v, want %v", got, want)
	}
}
