package partition

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// drawByContent splits records whose ids, which serve as their hashes, start at first. Record i has the class, target
// or group keys[i]. It holds out 20% for testing and then 10% for validation.
func drawByContent(c *Content, key Key, first int, keys []int) (Assignment, Sizes) {
	p := Plan{Key: key, Content: c, Test: Holdout{Fraction: 0.2, Stratify: true}, Validation: Holdout{Fraction: 0.1, Stratify: true}}
	for i, k := range keys {
		hash := uint64(first + i)
		if key == ByGroup {
			hash = uint64(first + k)
		}
		c.SetHash(int64(i), hash)
		if key == ByTarget {
			p.AddValue(int64(i), float64(k))
		} else {
			p.Add(int64(i), fmt.Sprint(k))
		}
	}
	return p.Assign()
}

func TestSmallClassesLeaveRecordsForLaterGenerations(t *testing.T) {
	for name, c := range map[string]struct {
		key     Key
		records int
		label   func(*rand.Rand) int
	}{
		"54 classes":      {ByClass, 1500, func(r *rand.Rand) int { return r.IntN(54) }},
		"a long tail":     {ByClass, 1500, func(r *rand.Rand) int { return r.IntN(1 + r.IntN(600)) }},
		"regression bins": {ByTarget, 300, func(r *rand.Rand) int { return r.IntN(1000) }},
	} {
		for seed := range 5 {
			random, trained := rand.New(rand.NewPCG(uint64(seed), 1)), map[int]bool{}
			content := NewContent(1, nil, 0)

			// Each generation relabels half of the previous records, and adds as many new ones.
			for generation := range 5 {
				where := fmt.Sprintf("%s, seed %d, generation %d", name, seed, generation)
				first, keys := seed*100000+generation*c.records/2, make([]int, c.records)
				for i := range keys {
					keys[i] = c.label(random)
				}
				roles, sizes := drawByContent(content, c.key, first, keys)

				for i, role := range roles {
					if role == InTraining {
						trained[first+i] = true
					} else if trained[first+i] {
						t.Fatalf("%s: record %d is held out, but has been trained on", where, first+i)
					}
				}
				learned := keysOf(keys, roles, InTraining)
				if c.key == ByClass && slices.ContainsFunc(keys, func(k int) bool { return !slices.Contains(learned, k) }) {
					t.Errorf("%s: a class has no training record", where)
				}
				if want := c.records / 5; generation == 0 && sizes[InTest] != want {
					t.Errorf("%s: the test set has %d records, want %d", where, sizes[InTest], want)
				}
				if sizes[InTest] < c.records/15 || sizes[InValidation] < c.records/50 {
					t.Errorf("%s: the splits have the sizes %v", where, sizes)
				}

				below, gaps := content.Bound()
				if below < 0.135 || len(gaps) > 140 {
					t.Fatalf("%s: the bound is %v with %d gaps, want about 0.14 or more with few gaps", where, below, len(gaps))
				}
				content = NewContent(below, gaps, 0)
			}
		}
	}
}

func TestEverySmallClassIsTested(t *testing.T) {
	// Each class has a quota of one test record, and some have two records below the floor.
	const classes = 77
	keys := make([]int, 5*classes)
	for i := range keys {
		keys[i] = i % classes
	}
	for first := range 5 {
		roles, sizes := drawByContent(NewContent(1, nil, 0), ByClass, 1000*first, keys)
		tested := keysOf(keys, roles, InTest)
		if slices.ContainsFunc(keys, func(k int) bool { return !slices.Contains(tested, k) }) {
			t.Errorf("draw %d: a class has no test record", first)
		}
		if sizes[InTest] > classes*5/4 {
			t.Errorf("draw %d: the test set has %d records, want about %d", first, sizes[InTest], classes)
		}
	}
}

func TestLargeClassesHoldOutTheirLowestPositions(t *testing.T) {
	keys := make([]int, 1500)
	for i := range keys {
		keys[i] = i % 5 / 2 // The classes have 600, 600 and 300 records.
	}
	content := NewContent(1, nil, 0)
	roles, _ := drawByContent(content, ByClass, 0, keys)
	if _, gaps := content.Bound(); gaps != nil {
		t.Errorf("got the gaps %v, want none", gaps)
	}

	records := make([]record, len(keys))
	for i, k := range keys {
		records[i] = record{uint32(i), uint32(k)}
	}
	content.sort(records, 0)
	ranks := make([]int, 3)
	for _, r := range records {
		want := InTraining
		switch percentile := 100 * ranks[r.key] / count(keys, int(r.key)); {
		case percentile < 20:
			want = InTest
		case percentile < 28:
			want = InValidation
		}
		if roles[r.number] != want {
			t.Fatalf("record %d of class %d has the role %d, want %d", ranks[r.key], r.key, roles[r.number], want)
		}
		ranks[r.key]++
	}
}

func TestLargeGroupBecomesAGap(t *testing.T) {
	// Group 0 has most of the records, so it is trained on wherever it lies.
	keys := make([]int, 500)
	for i := range 200 {
		keys[i] = 1 + i
	}
	withGaps := 0
	for first := range 50 {
		content := NewContent(1, nil, 0)
		drawByContent(content, ByGroup, 1000*first, keys)
		below, gaps := content.Bound()
		if below < 0.135 {
			t.Errorf("draw %d: the bound is %v, want about 0.14 or more", first, below)
		}
		withGaps += len(gaps)

		later := NewContent(below, gaps, 0)
		later.SetHash(0, uint64(1000*first))
		if later.mayHold(record{}) {
			t.Errorf("draw %d: a later job may hold out the large group", first)
		}
	}
	if withGaps == 0 {
		t.Error("the large group was never below the floor, so the test checks nothing")
	}
}
