package partition

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// assign splits records whose class, target, group or time is keys[i].
func assign(key Key, keys []int, test, validation Holdout) Assignment {
	p := Plan{Key: key, Test: test, Validation: validation}
	for i, k := range keys {
		switch key {
		case ByTarget, ByTime:
			p.AddValue(int64(i), float64(k))
		case ByNothing:
			p.Add(int64(i), "")
		default:
			p.Add(int64(i), fmt.Sprint(k))
		}
	}
	roles, _ := p.Assign()
	return roles
}

// keysOf returns the keys of the records that have a role.
func keysOf(keys []int, roles Assignment, role Role) (found []int) {
	for i, k := range keys {
		if roles[i] == role {
			found = append(found, k)
		}
	}
	return found
}

func count(keys []int, key int) (n int) {
	for _, k := range keys {
		if k == key {
			n++
		}
	}
	return n
}

// eachCase calls f with random skewed keys from 0 to 11, a fraction and a seed.
func eachCase(f func(keys []int, fraction float64, seed uint64)) {
	r := rand.New(rand.NewPCG(1, 2))
	for seed := range uint64(200) {
		keys := make([]int, 40+r.IntN(200))
		for i := range keys {
			keys[i] = min(r.IntN(12), r.IntN(12))
		}
		f(keys, 0.05+0.35*r.Float64(), seed)
	}
}

func rounded(n int, fraction float64) int { return int(math.Round(float64(n) * fraction)) }

func TestSizesAreExact(t *testing.T) {
	eachCase(func(keys []int, fraction float64, seed uint64) {
		for _, key := range []Key{ByNothing, ByClass, ByTarget} {
			h := Holdout{Fraction: fraction, Seed: seed, Stratify: key != ByNothing && seed%2 == 0}
			roles := assign(key, keys, h, h)
			test, train := keysOf(keys, roles, InTest), keysOf(keys, roles, InTraining)
			validation := len(keys) - len(test) - len(train)
			if len(test) != rounded(len(keys), fraction) || validation != rounded(len(keys)-len(test), fraction) {
				t.Fatalf("key %d, %+v: %d test and %d validation records of %d", key, h, len(test), validation, len(keys))
			}
			for i, role := range assign(key, keys, h, Holdout{}) {
				if (role == InTest) != (roles[i] == InTest) {
					t.Fatalf("key %d, %+v: the validation set changes the test set", key, h)
				}
			}
			for _, k := range keys[:40] {
				want := float64(count(keys, k)*len(test)) / float64(len(keys))
				if key == ByClass && (count(train, k) == 0 || h.Stratify && math.Abs(float64(count(test, k))-want) > 1) {
					t.Fatalf("%+v: class %d has %d training and %d test records of %d", h, k, count(train, k), count(test, k), count(keys, k))
				}
			}
		}
	})
}

func TestEveryRecordIsEquallyLikely(t *testing.T) {
	tested := make([]int, 10)
	for seed := range uint64(2000) {
		for i, role := range assign(ByNothing, make([]int, 10), Holdout{Fraction: 0.2, Seed: seed}, Holdout{}) {
			if role == InTest {
				tested[i]++
			}
		}
	}
	if slices.Min(tested) < 330 || slices.Max(tested) > 470 { // 400 ± 4 standard deviations
		t.Errorf("records were tested %v times in 2000 splits", tested)
	}
}

func TestQuantileBins(t *testing.T) {
	keys := rand.New(rand.NewPCG(1, 2)).Perm(100)
	test := keysOf(keys, assign(ByTarget, keys, Holdout{Fraction: 0.2, Stratify: true}, Holdout{}), InTest)
	for i, k := range slices.Sorted(slices.Values(test)) {
		if k/10 != i/2 {
			t.Fatalf("test values %v, want two of each decile", test)
		}
	}
}

func TestGroupsAreWholeAndNearest(t *testing.T) {
	eachCase(func(keys []int, fraction float64, seed uint64) {
		h := Holdout{Fraction: fraction, Seed: seed}
		roles := assign(ByGroup, keys, h, h)
		for i, k := range keys {
			if roles[i] != roles[slices.Index(keys, k)] {
				t.Fatalf("%+v: group %d is divided", h, k)
			}
		}
		sums := []int{0} // of all sets of groups
		for group := range 12 {
			size := count(keys, group)
			for _, sum := range sums {
				sums = append(sums, sum+size)
			}
		}
		want, got := rounded(len(keys), fraction), len(keysOf(keys, roles, InTest))
		if got == 0 || slices.ContainsFunc(sums, func(sum int) bool { return sum > 0 && max(sum-want, want-sum) < max(got-want, want-got) }) {
			t.Fatalf("%+v: %d test records, but other groups are nearer to %d", h, got, want)
		}
	})
	var many []int
	for group := range 2000 {
		many = append(many, slices.Repeat([]int{group}, 2+group%9)...)
	}
	if got := len(keysOf(many, assign(ByGroup, many, Holdout{Fraction: 0.2}, Holdout{}), InTest)); got != rounded(len(many), 0.2) {
		t.Errorf("%d test records of %d in 2000 groups", got, len(many))
	}
}

func TestTimesAreInOrder(t *testing.T) {
	eachCase(func(keys []int, fraction float64, _ uint64) {
		roles := assign(ByTime, keys, Holdout{Fraction: fraction}, Holdout{Fraction: 0.1})
		train, validation, test := keysOf(keys, roles, InTraining), keysOf(keys, roles, InValidation), keysOf(keys, roles, InTest)
		if slices.Max(train) >= slices.Min(validation) || slices.Max(validation) >= slices.Min(test) {
			t.Fatalf("training %v, validation %v, test %v", train, validation, test)
		}
	})
	keys := rand.New(rand.NewPCG(1, 2)).Perm(60)
	for fold := 1; fold <= 5; fold++ {
		roles := assign(ByTime, keys, Holdout{Folds: 5, Fold: fold}, Holdout{})
		train, test := keysOf(keys, roles, InTraining), keysOf(keys, roles, InTest)
		if len(train) != 10*fold || len(test) != 10 || slices.Min(test) != 10*fold || slices.Max(train) != 10*fold-1 {
			t.Errorf("fold %d: training %v, test %v", fold, train, test)
		}
	}
}

func TestFoldsTestEveryRecordOnce(t *testing.T) {
	eachCase(func(keys []int, _ float64, seed uint64) {
		folds := 2 + int(seed%4)
		for _, key := range []Key{ByNothing, ByClass, ByTarget, ByGroup} {
			tested := make([]int, len(keys))
			var sizes, common []int
			for fold := 1; fold <= folds; fold++ {
				roles := assign(key, keys, Holdout{Folds: folds, Fold: fold, Seed: seed, Stratify: key == ByClass || key == ByTarget}, Holdout{Fraction: 0.1})
				for i, role := range roles {
					if role == InTest {
						tested[i]++
					}
				}
				test := keysOf(keys, roles, InTest)
				if sizes, common = append(sizes, len(test)), append(common, count(test, 0)); key == ByGroup && count(test, test[0]) != count(keys, test[0]) {
					t.Fatalf("seed %d: group %d is divided", seed, test[0])
				}
			}
			if count(tested, 1) != len(keys) || key != ByGroup && slices.Max(sizes)-slices.Min(sizes) > 1 || key == ByClass && slices.Max(common)-slices.Min(common) > 1 {
				t.Fatalf("key %d, seed %d: folds of %v records, %v of class 0; tested %v times", key, seed, sizes, common, tested)
			}
		}
	})
}
