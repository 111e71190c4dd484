package dataset

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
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
			if r.Err != nil {
				cuts = append(cuts, fmt.Sprint("bad record in line ", r.Line))
				return nil
			}
			b := s.NewBatch(1)
			s.Put(b, 0, r)
			names := func(items []int32) (text string) {
				for _, item := range items {
					text += m.Fit.Classes[item]
				}
				return text
			}
			cut := fmt.Sprintf("%s: %s | %s > ", r.User, names(b.Inputs[ItemsInput].I32), names(b.Inputs[OwnedInput].I32))
			if target := b.Targets[0].I32; len(target) > 0 {
				cut += names(ranking.Relevant(target))
			}
			for _, w := range r.Warnings {
				cut += "(" + w.Message + ")"
			}
			cuts = append(cuts, cut)
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return cuts
}

// matchesCut compares one result of cutsOf with want. The record must be equal. A warning follows it in parentheses,
// and want gives that warning as a regular expression.
func matchesCut(want, got string) bool {
	wantRecord, pattern, _ := strings.Cut(want, "(")
	record, warning, _ := strings.Cut(got, "(")
	return record == wantRecord && strings.Count(got, "(") == strings.Count(want, "(") && matches(strings.TrimSuffix(pattern, ")"), warning)
}

func TestInteractionsAreCutInTime(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(ratings), "users.csv": []byte("who\n7.0\n9\n10\n"),
		"later.csv": []byte("who,what,day,stars\n9,d,1,5\n9,a,2,5\n9,z,3,5\n9,b,4,3\n9,c,5,2\n10,a,6,5\n")})
	spec, train, test := build(t, with(ratingsSection, map[string]any{"test": map[string]any{"fraction": 0.25}, "refit": true}), root)
	check := func(got []string, want ...string) {
		t.Helper()
		if !slices.EqualFunc(want, got, matchesCut) {
			t.Errorf("got %q, want %q", got, want)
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
	check(cutsOf(t, s, err, train), "7.0: de | abcde > ", "9: a | a > ", `10:  |  > (who "10" .*not in the training data.*popular)`)
	values, err := NewValues(spec, train)
	check(cutsOf(t, values.Stream(map[string]any{"who": 8.0}, 9), err, train), "8: ca | ca > ", "9: a | a > ")

	spec, _, test = build(t, with(ratingsSection, map[string]any{"test": "later.csv"}), root)
	s, err = StreamSplit(spec, root, test)
	check(cutsOf(t, s, err, train), "9: a | a > db")
	if want := (1/math.Log2(3) + 1/math.Log2(5)) / (1 + 1/math.Log2(3)); math.Abs(test.Naive["ndcg_at_10"]-want) > 1e-9 { // c, d, e, b
		t.Errorf("popular items have %v, want %v", test.Naive, want)
	}
}

func TestNewRecordsExtendHistories(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(ratings), "items.csv": []byte("who,What\nnew,e\n9,d\n8,\nnew,z\n9.0,a\nnew,c\n"),
		"rated.csv": []byte("who,what,day,stars\n9,d,2024-02-02,5\n9,e,2024-02-01,\n9,c,2024-02-03,1\n9,b,,5\n8,d,soon,5\n")})
	spec, train, _ := build(t, ratingsSection, root)
	check := func(s *Stream, err error, want ...string) {
		t.Helper()
		if got := cutsOf(t, s, err, train); !slices.EqualFunc(want, got, matchesCut) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	s, err := StreamRecords(spec, root+"/items.csv", train)
	check(s, err, `new: ec | ec > (what "z" .*not in the training data.*not used.*history)`, "9: ad | ad > ", "8: ca | ca > ")
	s, err = StreamRecords(spec, root+"/rated.csv", train)
	check(s, err, `9: ed | aedc > (what "b" lacks .*user or .*time.*not used.*history)`, "bad record in line 6")

	type row = map[string]any
	values, err := NewValues(spec, train)
	check(values.Stream(row{"who": "new", "what": []string{"e", "c"}}, row{"who": 9, "what": "d", "day": 2}, row{"who": 9, "what": "b", "day": 1, "stars": 1},
		row{"who": 8, "what": []any{}}, row{"who": 7, "what": []any{row{}}}), err,
		"new: ec | ec > ", "9: ad | abd > ", "9: ad | abd > ", "8: ca | ca > ", "bad record in line 0")
	check(values.Stream(9), nil, "9: a | a > ") // nothing is remembered

	train.Fit.Interactions.Extensible = false
	const ignored = `9: a | a > (column "what" .*ignored.*lockstep 0\.4.*retrain)`
	values, err = NewValues(spec, train)
	check(values.Stream(row{"who": 9, "what": "d"}), err, ignored)
	s, err = StreamRecords(spec, root+"/items.csv", train)
	if cuts := cutsOf(t, s, err, train); len(cuts) != 6 || !matchesCut(ignored, cuts[1]) {
		t.Errorf("a model of release 0.4 reads %q", cuts)
	}
}

func TestRepeatsAreTrainedAndTested(t *testing.T) {
	table := "who,what,day,stars\n1,a,1,5\n1,b,2,5\n1,b,3,5\n1,c,4,5\n1,c,5,1\n1,b,6,5\n1,b,7,5\n2,a,1,5\n2,a,2,5\n2,a,3,5\n2,d,4,5\n"
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(table), "later.csv": []byte("who,what,day,stars\n1,b,8,5\n1,c,8,5\n1,b,9,5\n")})
	spec, train, test := build(t, with(ratingsSection, map[string]any{"repeats": true, "stride": 2, "test": "later.csv"}), root)
	s, err := StreamSplit(spec, root, train)
	got := cutsOf(t, s, err, train)
	s, err = StreamSplit(spec, root, test)
	if diff := cmp.Diff([]string{"1: bb | c > b", "1: a |  > b", "2: aa |  > ad", "1: bb | c > b"}, append(got, cutsOf(t, s, err, train)...)); diff != "" {
		t.Error(diff)
	}
	if test.Naive["ndcg_at_10"] != 1 { // a has as many rows as b, but not of this user
		t.Errorf("the user's most frequent items have %v", test.Naive)
	}
}

func TestEveryRowOfALaterFileIsCounted(t *testing.T) {
	table, later := ratings, "who,what,day,stars\n9,a,1,5\n9,a,2,5\n7,c,1,5\n9,z,1,5\n10,a,1,5\n9,b,1,1\n"
	for i := range 12 {
		table, later = table+fmt.Sprintf("8,i%d,2024-02-01,5\n", i), later+fmt.Sprintf("9,i%d,3,5\n", i)
	}
	spec, err := Decode(with(ratingsSection, map[string]any{"test": "later.csv"}))
	if err != nil {
		t.Fatal(err)
	}
	_, seen, err := Inspect(t.Context(), spec, writeFiles(t, map[string][]byte{"t.csv": []byte(table), "later.csv": []byte(later)}))
	if err != nil {
		t.Fatal(err)
	}
	if want := "[1 with a rating below 3, which only count as owned 3 repeating an item of their user 1 with an item that the training data lack " +
		"1 with a user that the training data lack 2 after the first 10 items of their user]"; fmt.Sprint(seen.Test.Skipped) != want {
		t.Errorf("left out: %v", seen.Test.Skipped)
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
		`left out 1 row with no value in column "who"; the first is in line 7`: {ratings, nil},
		"only 3 of 8 ratings count as liked":                                   {ratings + "7,c,2024-01-05,1\n", map[string]any{"min_rating": 4.5}},
		"4 of 12 rows repeat an earlier user-item pair":                        {ratings + "9,a,2024-01-05,5\n9,a,2024-01-06,5\n", nil},
		"sorted by item id":                               {sorted, nil},
		"look like days that lack a year":                 {"who,what,day,stars\n1,a,24-Jan,5\n1,b,3-Feb,5\n1,c,4-Feb,5\n", nil},
		"if it is the day, write them":                    {"who,what,day,stars\n1,a,Jan-24,5\n1,b,Feb-03,5\n1,c,Feb-14,5\n", nil},
		"as the sum of the others]":                       {"who,what,day,stars\n1,a,1,5\n1,b,2,5\n1,c,3,5\nTotal,,,\n", nil}, // without a field that the format lacks
		`has no column "wht"`:                             {ratings, map[string]any{"item": "wht"}},
		`column "who" is already used as the user column`: {ratings, map[string]any{"item": "who"}},
		"min_rating requires a rating column":             {ratings, map[string]any{"rating": nil, "min_rating": 1}},
		`rating "stars": "good" is not a number`:          {ratings + "9,b,2024-01-05,good\n", nil},
		`column "day": "soon"`:                            {ratings + "9,b,soon,1\n", nil},
		"check that the column identifies users":          {"who,what,day,stars\n1,a,1,1\n2,b,1,1\n", nil},
		"no row has a value in both":                      {"who,what,day,stars\n1,,1,1\n", nil},
		"nothing to evaluate":                             {ratings, map[string]any{"test": "t.csv"}},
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
		section["repeats"] = len(train)%2 == 0
		fuzzRead(t, section, map[string][]byte{"t.csv": train, "test.csv": test})
	})
}

func TestRowsWithoutAUserKeepTheirAnswers(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(ratings), "items.csv": []byte("who,what\n,a\n9,d\n,c\n")})
	spec, train, _ := build(t, ratingsSection, root)
	s, err := StreamRecords(spec, root+"/items.csv", train)
	const nobody = `:  |  > (who "" .*not in the training data.*popular)`
	want := []string{nobody, "9: ad | ad > ", nobody}
	if got := cutsOf(t, s, err, train); !slices.EqualFunc(want, got, matchesCut) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLongHistoriesOutlastTheRecordsOfOthers(t *testing.T) {
	spec, train, _ := build(t, with(ratingsSection, map[string]any{"repeats": true}), writeFiles(t, map[string][]byte{"t.csv": []byte(ratings)}))
	var given []any
	var want []string
	for range 100 {
		given = append(given, map[string]any{"who": "x", "what": "e"}, map[string]any{"who": "y", "what": "d"}, 9)
		want = append(want, "x: ee |  > ", "y: dd |  > ", "9: a |  > ")
	}
	values, err := NewValues(spec, train)
	if diff := cmp.Diff(want, cutsOf(t, values.Stream(given...), err, train)); diff != "" {
		t.Error(diff)
	}
}

func TestOlderRecommendersReadADashAsMissing(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(ratings), "later.csv": []byte("who,what,day,stars\n9,d,1,5\n9,e,2, - \n")})
	spec, train, test := build(t, with(ratingsSection, map[string]any{"test": "later.csv"}), root)
	for extensible, want := range map[bool]string{true: "9: a | a > d", false: "9: a | a > de"} {
		test.Fit.Interactions.Extensible = extensible
		s, err := StreamSplit(spec, root, test)
		if diff := cmp.Diff([]string{want}, cutsOf(t, s, err, train)); diff != "" {
			t.Error(diff)
		}
	}
}
