package dataset

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// In the order of time, user 7 has a, (b), c, d and e, user 8 has c and a, and user 9 has a alone.
const ratings = `who,what,day,stars
7,e,2024-01-09,5
8,c,2024-01-01,1
7.0,a,2024-01-01,4
7,b,2024-01-02,1
7,c,2024-01-03,
,c,2024-01-03,5
7,d,2024-01-03,3
7,a,2024-01-20,5
8,a,2024-01-02,5
8,c,2024-01-03,4
9,a,2024-01-03,4
`

var ratingsSection = map[string]any{"format": "interactions", "train": "t.csv", "user": "who", "item": "what", "time": "day", "rating": "stars", "length": 2}

// cutsOf returns each record as "user: items | owned > target".
func cutsOf(t *testing.T, s *Stream, err error, m *shard.Manifest) (cuts []string) {
	t.Helper()
	if err == nil {
		err = s.Each(t.Context(), func(r *Record) error {
			b := s.NewBatch(1)
			s.Put(b, 0, r)
			names := func(items []int32) (text string) {
				for i, item := range items {
					if i == 0 || item != items[0] {
						text += m.Fit.Classes[item]
					}
				}
				return text
			}
			cuts = append(cuts, fmt.Sprintf("%s: %s | %s > %s", r.User, names(b.Inputs[ItemsInput].I32), names(b.Inputs[OwnedInput].I32), names(b.Targets[0].I32)))
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return cuts
}

func TestInteractionsAreCutInTime(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(ratings), "users.csv": []byte("who\n7.0\n9\n10\n"),
		"later.csv": []byte("who,what,day,stars\n9,d,1,5\n9,a,2,5\n9,z,3,5\n9,b,4,3\n9,c,5,2\n10,a,6,5\n")})
	spec, train, test := build(t, with(ratingsSection, map[string]any{"test": map[string]any{"fraction": 0.25}, "refit": true}), root)
	check := func(got []string, want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	s, err := StreamSplit(spec, root, train)
	check(cutsOf(t, s, err, train), "7: ac | abc > d", "7: a | ab > cd", "8: c | c > a")
	if train.Refit.Records != 4 {
		t.Errorf("the refit has %d records, want one more", train.Refit.Records)
	}
	s, err = StreamSplit(spec, root, test)
	check(cutsOf(t, s, err, train), "7: cd | abcd > e")
	if test.Fit.Interactions.Histories != nil || test.Naive["ndcg_at_10"] != 1 {
		t.Errorf("the test set has histories, or popular items have %v", test.Naive)
	}
	s, err = StreamRecords(spec, root+"/users.csv", train)
	check(cutsOf(t, s, err, train), "7.0: de | abcde > ", "9: a | a > ", "10:  |  > ")
	values, err := NewValues(spec, train)
	check(cutsOf(t, values.Stream(map[string]any{"who": 8.0}, 9), err, train), "8: ca | ca > ", "9: a | a > ")

	spec, _, test = build(t, with(ratingsSection, map[string]any{"test": "later.csv"}), root)
	s, err = StreamSplit(spec, root, test)
	check(cutsOf(t, s, err, train), "9: a | a > db")
	if want := (1/math.Log2(3) + 1/math.Log2(5)) / (1 + 1/math.Log2(3)); math.Abs(test.Naive["ndcg_at_10"]-want) > 1e-9 { // c, d, e, b
		t.Errorf("popular items have %v, want %v", test.Naive, want)
	}
}

func TestPopularItemsDoNotKnowTheTestSet(t *testing.T) {
	table := "who,what,day,stars\n"
	for user := range 20 { // before the test, z has as few likes as the disliked items
		table += fmt.Sprintf("%d,a,1,5\n%[1]d,b,1,5\n%[1]d,disliked%[1]d,2,1\n%[1]d,z,3,5\n", user)
	}
	_, _, test := build(t, with(ratingsSection, map[string]any{"test": map[string]any{"fraction": 0.34}}), writeFiles(t, map[string][]byte{"t.csv": []byte(table)}))
	if test.Records != 20 || test.Naive["recall_at_10"] != 0 {
		t.Errorf("popular items have %v for %d users, want 0 for 20", test.Naive, test.Records)
	}
}

// Workers size their buffers by Longest, and a refit has longer histories than any split.
func TestLongestInputIncludesTheRefit(t *testing.T) {
	section := with(ratingsSection, map[string]any{"test": map[string]any{"fraction": 0.5}, "refit": true})
	_, train, test := build(t, section, writeFiles(t, map[string][]byte{"t.csv": []byte(ratings)}))
	if n := (Manifests{Train: train, Test: test}).Longest("owned"); n != 4 {
		t.Errorf("the longest input has %d items, want 4", n)
	}
}

func TestWhatIsSaidOfInteractions(t *testing.T) {
	sorted := "who,what,day,stars\n"
	for i := range 200 {
		sorted += fmt.Sprintf("%d,%d,1,5\n", i/20, i%20)
	}
	for want, c := range map[string]struct {
		table   string
		changes map[string]any
	}{
		`1 row without a value of "who": left out; the first is in line 7`: {ratings, nil},
		"only 3 of 8 ratings count as liked":                               {ratings + "7,c,2024-01-05,1\n", map[string]any{"min_rating": 4.5}},
		"in the order of their ids":                                        {sorted, nil},
		`has no column "wht"`:                                              {ratings, map[string]any{"item": "wht"}},
		`column "who" is also the user`:                                    {ratings, map[string]any{"item": "who"}},
		"needs the column of ratings":                                      {ratings, map[string]any{"rating": nil, "min_rating": 1}},
		`rating "stars": "good" is not a number`:                           {ratings + "9,b,2024-01-05,good\n", nil},
		`column "day": "soon"`:                                             {ratings + "9,b,soon,1\n", nil},
		"check that the column names users":                                {"who,what,day,stars\n1,a,1,1\n2,b,1,1\n", nil},
		"has no row with both":                                             {"who,what,day,stars\n1,,1,1\n", nil},
		"that is new to them":                                              {ratings, map[string]any{"test": "t.csv"}},
	} {
		spec, err := Decode(with(ratingsSection, c.changes))
		var seen *Summary
		if err == nil {
			_, seen, err = Inspect(t.Context(), spec, writeFiles(t, map[string][]byte{"t.csv": []byte(c.table)}))
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(seen.Warnings)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func FuzzInteractions(f *testing.F) {
	f.Add([]byte(ratings), []byte("who,what,day,stars\n9,d,1,5\n"))
	f.Add([]byte(ratings), []byte(nil))
	f.Fuzz(func(t *testing.T, train, test []byte) {
		section := with(ratingsSection, map[string]any{"test": "test.csv"})
		if len(test) == 0 {
			section["test"] = map[string]any{"fraction": 0.3}
		}
		fuzzRead(t, section, map[string][]byte{"t.csv": train, "test.csv": test})
	})
}
