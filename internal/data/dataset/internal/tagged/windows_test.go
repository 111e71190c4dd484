package tagged

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestWindowsPredictEachWordOnce(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		ids, origins, want, length := []int32{-1}, []int{-1}, []int{}, 3+rng.IntN(30)
		for word := range rng.IntN(60) {
			n := []int{0, 1, 1, 1, 2, 3, 40}[rng.IntN(6+rng.IntN(2))]
			for i := range n {
				ids, origins = append(ids, int32(100*word+i)), append(origins, word)
			}
			if n > 0 {
				want = append(want, word)
			}
		}
		ids, origins = append(ids, -2), append(origins, -1)
		all, got := windows(ids, origins, length, func(int) bool { return rng.IntN(2) == 0 }), []int{}
		for _, w := range all {
			if len(w.Tokens) > length || w.Tokens[0] != -1 || w.Tokens[len(w.Tokens)-1] != -2 || slices.Max(w.Words) < 0 {
				t.Fatalf("a window of at most %d tokens is %v", length, w)
			}
			for at, word := range w.Words {
				if word >= 0 && w.Tokens[at] == int32(100*word) {
					got = append(got, word)
				}
			}
		}
		if !slices.Equal(got, want) || len(want) > 0 && len(ids) <= length && (len(all) != 1 || !slices.Equal(all[0].Tokens, ids)) {
			t.Fatalf("windows of %d tokens predict %v, want %v", length, got, want)
		}
	}
}

func TestWindowsOverlapAndKeepEntitiesWhole(t *testing.T) {
	ids, origins := make([]int32, 20), make([]int, 20)
	for i := range ids {
		ids[i], origins[i] = int32(i), i
	}
	for inEntity, want := range map[int]int{0: 14, 14: 15} {
		second := windows(ids, origins, 16, func(word int) bool { return word == inEntity })[1]
		if first := slices.IndexFunc(second.Words, func(w int) bool { return w >= 0 }); second.Tokens[0] != 12 || second.Words[first] != want {
			t.Errorf("the second window is %v, want it to predict from %d on", second, want)
		}
	}
}
